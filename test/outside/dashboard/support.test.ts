// Support cases that an operator solves on the dashboard, each as one story with a real Redis. The first two use
// `tidegate dashboard` for an application with the library, and the last uses two services. `checkAndCapture` checks
// that a page is accessible, and saves a screenshot in node_modules/.cache/screenshots.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import type { Page } from "playwright-core";
import { calendarWindow, createLimiter, slidingLog, tokenBucket } from "tidegate";
import { redisStore } from "tidegate/redis";
import { joinDashboard } from "tidegate-dashboard-agent";
import { eventually } from "tidegate-test-support/eventually";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { freePort } from "tidegate-test-support/free-port";
import { startRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { TIDEGATE_COMMAND } from "tidegate-test-support/tidegate-process";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { type TestContext, test } from "vitest";
import { hashToken } from "../../../packages/server/src/access/token.ts";
import { ROOT } from "../../tidy/repository-files.ts";
import {
  assertUsable,
  check,
  openDashboard,
  press,
  save,
  see,
  startNode,
  submit,
  visit,
} from "./dashboard-browser.ts";

extendTimeouts();

const TOKEN = "support-0123456789abcdef0123456789abcdef";
const policies = {
  // A login counts twice: for the pair of IP address and mail address, and for the IP address alone.
  pair: { limits: [slidingLog({ limit: 5, window: "15m" })] },
  address: { limits: [slidingLog({ limit: 100, window: "1d" })] },
  api: {
    limits: [
      tokenBucket({ name: "burst", capacity: 10, refill: "1/m" }),
      calendarWindow({ name: "month", limit: 1_000, per: "month" }),
    ],
  },
};

const tidegate = (...args: string[]) =>
  promisify(execFile)(process.execPath, [TIDEGATE_COMMAND, ...args]);

async function checkAndCapture(page: Page, name: string) {
  await assertUsable(page);
  await page.screenshot({
    path: join(ROOT, `node_modules/.cache/screenshots/support-${name}.png`),
  });
}

/** Starts a Redis, and one limiter for each process of an application. All join the dashboard. */
async function deploy(t: TestContext, name: string, processes = 1) {
  const redis = await startRedis();
  // Limiters with the same URL or client would join as one node, so each gets its own client.
  const clients = Array.from({ length: processes }, () => redis.client.duplicate());
  const limiters = clients.map((client) =>
    createLimiter({
      store: redisStore({ client }),
      policies,
      telemetry: { onWarning() {} },
    }),
  );
  t.onTestFinished(async () => {
    await Promise.all(limiters.map((limiter) => limiter.close()));
    for (const client of clients) client.disconnect();
    await redis.stop();
  });
  for (const limiter of limiters) await joinDashboard(limiter, { name });
  return { ...redis, limiters };
}

/** Starts `tidegate dashboard` for the Redis on `port`, and opens it. */
async function startAndOpenDashboard(t: TestContext, port: number, ...args: string[]) {
  const adminPort = await freePort();
  const { child } = tidegate(
    "dashboard",
    `redis://127.0.0.1:${port}`,
    "--port",
    `${adminPort}`,
    ...args,
  );
  t.onTestFinished(() => {
    child.kill();
  });
  await eventually(() => fetch(`http://127.0.0.1:${adminPort}/`));
  return openDashboard(t, { adminPort });
}

const ANNA = { ip: "198.51.100.7", mail: "anna@example.com" };

/** Returns whether the login is allowed. */
type LogIn = (ip: string, mail: string) => Promise<boolean>;

/** 60 attackers try 80 times each, while Anna tries too. Returns the attacker Joanna. */
async function runAttack(logIn: LogIn) {
  // A search for Anna's mail also matches Joanna's. Anna tries 61 times, so her limit of 5 denies 56.
  const attackers = Array.from({ length: 60 }, (_, index) => ({
    ip: `203.0.113.${index}`,
    mail: index === 0 ? "joanna@example.com" : `user${index}@example.com`,
  }));
  for (let round = 0; round < 80; round += 1) {
    await Promise.all(attackers.map(({ ip, mail }) => logIn(ip, mail)));
    if (round < 61) await logIn(ANNA.ip, ANNA.mail);
  }
  return attackers[0]!;
}

/** Opens a dashboard as a caller who may only read and reset. */
async function signInAsSupport(t: TestContext, port: number): Promise<Page> {
  const file = join(temporaryFolder("admin"), "tidegate.yaml");
  writeFileSync(
    file,
    `access: { callers: { support: { tokenHash: "${hashToken(TOKEN)}", permissions: [read, reset] } } }`,
  );
  const page = await startAndOpenDashboard(t, port, "--config", file);
  await page.getByLabel("Token").fill(TOKEN);
  await press(page, "Sign in");
  return page;
}

async function findAndResetAnna(page: Page): Promise<void> {
  await page.getByLabel("Key, or a part of it").fill(ANNA.mail);
  await press(page, "Explain");
  const firstResult = page.getByRole("listitem").first();
  await see(firstResult, '. 56 requests were denied by the limit "pair"');
  await see(page, /^No counts$/);
  await checkAndCapture(page, "1-search");

  await press(firstResult, "Reset");
  await page.getByLabel("Reason").fill("ticket 4711");
  await checkAndCapture(page, "2-reset");
  await press(page.getByRole("dialog"), "Reset");
  await see(firstResult, /^Was denied$/);
  await checkAndCapture(page, "3-done");
}

test("during an attack, support gets from a mail address to a working login in three clicks", {
  tags: "release",
}, async (t) => {
  const { port, limiters } = await deploy(t, "shop", 12);
  let sent = 0;
  const logIn = async (ip: string, mail: string) => {
    const keys = [
      { policy: "pair", key: `${ip} ${mail}` },
      { policy: "address", key: ip },
    ] as const;
    const limiter = limiters[sent % limiters.length]!;
    sent += 1;
    return (await limiter.check(keys)).allowed;
  };

  const joanna = await runAttack(logIn);
  const page = await signInAsSupport(t, port);
  await findAndResetAnna(page);

  // Anna has her 5 logins back, and Joanna is still denied.
  for (let login = 0; login < 5; login += 1)
    await eventually(async () => assert.ok(await logIn(ANNA.ip, ANNA.mail)));
  assert.equal(await logIn(joanna.ip, joanna.mail), false);

  await visit(page, "nodes");
  await see(page, "12 nodes");
  // The page shows three events, and a busy machine may add short outages.
  const headers = { authorization: `Bearer ${TOKEN}` };
  const history = await fetch(new URL("admin/v1/history", page.url()), { headers });
  assert.match(await history.text(), /Processes of shop: 12 started\./);
  await checkAndCapture(page, "nodes");
});

test("a dashboard whose tunnel moves to production leaves the changes of staging behind", {
  tags: "release",
}, async (t) => {
  const staging = await deploy(t, "shop-staging");
  const production = await deploy(t, "shop");
  const tunnel = await startFaultProxy({ target: staging.port });
  t.onTestFinished(() => tunnel.stop());
  const page = await startAndOpenDashboard(t, tunnel.port);
  const eve = { policy: "api", key: "eve" } as const;
  await see(page.locator("header"), "shop-staging");

  for (let count = 0; count < 12; count += 1) await staging.limiters[0]!.check(eve);
  await visit(page, "key?policy=api&key=eve");
  // A step of ten seconds refills a sixth of a unit.
  await page.getByRole("img", { name: "“burst”, burst + refill 10, Sustained rate" }).waitFor();
  await checkAndCapture(page, "key");

  await press(page, "Edit settings");
  await page.getByLabel("Capacity").fill("50");
  await checkAndCapture(page, "override");
  await press(page, "Cancel");

  await press(page, "Block");
  await save(page);
  await see(page, /^Unblock$/);
  await checkAndCapture(page, "blocked");

  await visit(page, "policy?name=api");
  await press(page, "Edit limits");
  await page.getByLabel("Capacity").fill("2");
  await checkAndCapture(page, "edit");

  // The tunnel moves while the form is still open.
  await tunnel.turn({ kind: "refuse" });
  tunnel.leadTo(production.port);
  await tunnel.turn({ kind: "pass" });
  await see(page, "this Redis may belong to another deployment");
  await submit(page);
  await see(page.getByRole("dialog"), "Nothing was changed");
  await checkAndCapture(page, "tunnel");
  assert.equal(await production.client.zcard("tidegate:{admin}:log"), 0);

  // Only on request does the block of staging reach production.
  await tidegate("copy-changes", "--reason", "on purpose", "--url", new URL(page.url()).origin);
  await eventually(async () => assert.equal((await production.limiters[0]!.peek(eve)).limit, 0));
  await see(page.locator("header"), /^Deployment: shop · /);
});

test("an unblock reaches two services, and the paid quota stays", {
  tags: "release",
}, async (t) => {
  const redis = await startRedis();
  t.onTestFinished(redis.stop);
  // The policy `api` counts in Redis. Under `own`, each node counts in its own memory.
  const api = { ...policies.api, blockFor: "1h" };
  const yaml = `store: "${redis.url}"
policies: ${JSON.stringify({ api: { ...api, timeout: "1s" }, own: { ...api, coordination: "local" } })}`;
  const nodes = await Promise.all([startNode(t, yaml), startNode(t, yaml)]);
  const [shownNode, otherNode] = nodes;
  const page = await openDashboard(t, shownNode);

  for (const policy of ["own", "api"]) {
    const allows = async (cost: number) => (await check(otherNode, "eve", cost, policy)).allowed;
    // The first 8 units fit the burst of 10. A denial after that blocks the key for an hour, on both nodes.
    for (const node of [...nodes, ...nodes]) await check(node, "eve", 8, policy);
    assert.equal(await allows(0), false);

    await visit(page, `key?policy=${policy}&key=eve`);
    await press(page, "Unblock");
    await checkAndCapture(page, "unblock");
    await save(page);
    await eventually(async () => assert.ok(await allows(1)));
    await page.getByRole("button", { name: "Unblock" }).waitFor({ state: "detached" });
  }

  await press(page, "Reset");
  await page.getByRole("dialog").getByRole("combobox").selectOption("burst");
  await checkAndCapture(page, "reset-limit");
  await save(page);

  const commandForEve = (...args: string[]) =>
    tidegate(...args, "api", "eve", "--json", `--url=http://127.0.0.1:${otherNode.adminPort}`);
  const remaining = async () =>
    JSON.parse((await commandForEve("explain")).stdout).limits.map(
      (limit: { remaining: number }) => limit.remaining,
    );
  // The burst is full again. The month still counts the 8 units before the block, and the one after it.
  assert.deepEqual(await remaining(), [10, 991]);

  const reset = await commandForEve("reset", "--limit=month", "--previous", "--reason=r");
  assert.match(reset.stdout, /month.*previous total/);
  assert.deepEqual(await remaining(), [10, 1_000]);
});
