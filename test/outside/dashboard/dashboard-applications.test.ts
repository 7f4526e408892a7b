// `tidegate dashboard` runs the dashboard without a service, for applications that use the library. An application
// joins with `joinDashboard()`, and the two then meet in Redis, under the application's prefix. The tests look at the
// result in the browser and on the command line.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { promisify } from "node:util";
import type { Page } from "playwright-core";
import { createLimiter, tokenBucket } from "tidegate";
import { redisStore } from "tidegate/redis";
import { unpack } from "tidegate-control";
import { joinDashboard } from "tidegate-dashboard-agent";
import { AS_ADMIN } from "tidegate-test-support/admin-token";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { type RedisServer, startRedis } from "tidegate-test-support/redis-server";
import { startDashboard, TIDEGATE_COMMAND } from "tidegate-test-support/tidegate-process";
import { type TestContext, test } from "vitest";
import { assertUsable, openDashboard, press, save, see, visit } from "./dashboard-browser.ts";

const PAGE = readFileSync(new URL("../../../docs/dashboard.md", import.meta.url), "utf8");
/** The subcommand that starts the dashboard, as the page has it. */
const COMMAND = /^tidegate (.+) redis:\S+$/m.exec(PAGE)![1];

const tidegate = (line: string) =>
  promisify(execFile)(process.execPath, [TIDEGATE_COMMAND, ...line.split(" ")]);

/** Joins a second application, which defines `login` differently. */
async function joinBlog(t: TestContext, url: string) {
  const limiter = createLimiter({
    store: redisStore({ url, prefix: "shop" }),
    policies: { login: { limits: [tokenBucket({ capacity: 9, refill: "1/m" })] } },
  });
  t.onTestFinished(() => limiter.close());
  await joinDashboard(limiter, { name: "blog" });
  return limiter;
}

const scrape = async (port: number) => (await fetch(`http://127.0.0.1:${port}/metrics`)).text();

/** The history in Redis names the node that recorded each span of time. None is the dashboard. */
async function assertOnlyApplicationsWrote({ client }: RedisServer) {
  const records = await client.mget(await client.keys("*:history:*"));
  for (const record of records) {
    const { spans } = await unpack(record);
    for (const { node } of spans) assert.match(node, /^(shop|blog)@/);
  }
}

function createShop(url: string) {
  return createLimiter({
    store: redisStore({ url, prefix: "shop" }),
    policies: {
      login: { limits: [tokenBucket({ capacity: 5, refill: "1/m" })], onStoreFailure: "share" },
      api: { limits: [tokenBucket({ capacity: 3, refill: "1/d" })], coordination: "local" },
    },
  });
}

type Shop = ReturnType<typeof createShop>;

/** Runs a command of `tidegate` against the dashboard, and returns its output. */
async function runCommand(adminPort: number, line: string): Promise<string> {
  return (await tidegate(`${line} --url http://127.0.0.1:${adminPort}`)).stdout;
}

/** The application joins. It keeps the counts of `api` in its memory, where the dashboard cannot read them. */
async function joinShop(page: Page, limiter: Shop): Promise<void> {
  await joinDashboard(limiter, { name: "shop" });
  await see(page, "burst of 3");
  await see(page, /last minute on 1 node$/);
  await visit(page, "search?key=eve");
  await see(page, /^Unknown$/);
}

/** Five checks against a capacity of 3 show as two denials. A block then reaches the application. */
async function denyAndBlockKey(page: Page, limiter: Shop, adminPort: number): Promise<void> {
  const check = () => limiter.check({ policy: "api", key: "eve" });
  for (let sent = 0; sent < 5; sent += 1) await check();
  await visit(page, "key?policy=api&key=eve");
  await see(page, "Unknown: the counts are in the memory of the application");
  await see(page, /2 denials|2 requests/);
  await assertUsable(page);
  assert.match(await runCommand(adminPort, "explain eve"), /Unknown: /);

  await press(page, "Block");
  await see(page, "Changes reach only the processes of shop that have joined");
  await save(page);
  await eventually(async () => assert.equal((await check()).limit, 0));
}

/** A change on the command line shows in the browser, which reverts it. */
async function changeAndRevertPolicy(page: Page, adminPort: number): Promise<void> {
  await runCommand(adminPort, "policy set api --shadow --reason trial");
  assert.match(
    await runCommand(adminPort, "policy list"),
    /shadow: true, until `tidegate policy revert api`/,
  );
  await visit(page, "");
  await see(page, "differs from the code");
  await assertUsable(page);
  await visit(page, "policy?name=api");
  await see(page, "Changed from the code until you revert: shadow: true");
  await assertUsable(page);

  await press(page, "Revert to code");
  await save(page);
  await see(page, "From the code of shop");
}

/** The dashboard is listed apart from the applications, and reports no traffic of its own. */
async function assertDashboardIsNoNode(page: Page, adminPort: number): Promise<void> {
  await visit(page, "nodes");
  await see(page.getByRole("region", { name: "shop" }), /^shop@/);
  await see(page, /^1 node, as seen by/);
  assert.doesNotMatch(await scrape(adminPort), /policy="|active_clients/);
  const history = await fetch(`http://127.0.0.1:${adminPort}/admin/v1/history`, {
    headers: AS_ADMIN,
  });
  assert.doesNotMatch(await history.text(), /Node (?!shop@)\S+ started/);
  assert.match(await runCommand(adminPort, "nodes"), /revision \d+, dashboard\n/);
  await assertUsable(page);
}

test("an application appears, a key is blocked, and a policy returns to its code", async (t) => {
  const redis = await startRedis();
  const adminPort = await freePort();
  const dashboardProcess = tidegate(
    `${COMMAND} ${redis.url} --port ${adminPort} --prefix shop --banner`,
  );
  const limiter = createShop(redis.url);
  t.onTestFinished(async () => {
    dashboardProcess.child.kill();
    await limiter.close();
    await redis.stop();
  });

  await eventually(() => runCommand(adminPort, "nodes"));

  const page = await openDashboard(t, { adminPort });
  await see(page, "No application has joined yet");
  await assertUsable(page);

  await joinShop(page, limiter);
  await denyAndBlockKey(page, limiter, adminPort);
  await changeAndRevertPolicy(page, adminPort);
  await assertDashboardIsNoNode(page, adminPort);

  // The dashboard takes no share of the limits in an outage.
  await eventually(async () => assert.equal(await redis.client.zcount("shop:nodes", 0, "+inf"), 1));

  const blog = await joinBlog(t, redis.url);
  await see(page.getByRole("region", { name: "Dashboards" }), "define login differently");
  await blog.close();

  await page.close();
  dashboardProcess.child.kill();
  const { stdout, stderr } = await dashboardProcess;
  await assertOnlyApplicationsWrote(redis);
  assert.match(stdout, /Prefix +shop\n.*joinDashboard/s);
  assert.match(stderr, /"addresses":\{"admin":\{[^}]*\}\}/);
});

test("the banner lists only the callers that can use the dashboard", async (t) => {
  const redis = await startRedis();
  const line = `${COMMAND} ${redis.url} --port ${await freePort()} --banner`;
  const env = { ...process.env, TIDEGATE_ADMIN_TOKEN: "0123456789abcdef".repeat(3) };
  const child = execFile(process.execPath, [TIDEGATE_COMMAND, ...line.split(" ")], { env });
  t.onTestFinished(() => {
    child.kill();
    return redis.stop();
  });

  const [banner] = await once(child.stdout!, "data");

  assert.match(banner, /Callers +admin: /);
  assert.doesNotMatch(banner, /anonymous/);
});

test("if Redis is a full cache, the dashboard says why denials are missing", async (t) => {
  const redis = await startRedis({
    args: ["--maxmemory", "8mb", "--maxmemory-policy", "allkeys-lru"],
  });
  t.onTestFinished(redis.stop);
  // 10 MB of other data fill the cache.
  for (let entry = 0; entry < 200; entry += 1) {
    await redis.client.set(`page:${entry}`, "x".repeat(50_000));
  }

  const job = await joinBlog(t, redis.url);
  // The capacity is 9, so 20 of these are denied.
  for (let sent = 0; sent < 29; sent += 1) await job.check({ policy: "login", key: "eve" });
  await job.close();

  const dashboard = await startDashboard(`{ store: "${redis.url}", redis: { prefix: shop } }`, []);
  t.onTestFinished(dashboard.stop);
  const page = await openDashboard(t, dashboard);

  for (const path of ["", "key?policy=login&key=eve"]) {
    await visit(page, path);
    await see(page, /denials may be missing, because Redis uses over 75 %/);
  }
});
