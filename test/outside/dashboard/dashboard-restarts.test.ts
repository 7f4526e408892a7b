// The dashboard states only what it knows, also after a restart. Two processes of the service share a Redis, in real
// time. Both are replaced between a step and the look at its result, so no page can rely on their memory.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { calendarWindow, createLimiter } from "tidegate";
import { redisStore } from "tidegate/redis";
import { joinDashboard } from "tidegate-dashboard-agent";
import { eventually } from "tidegate-test-support/eventually";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { startRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import {
  replaceTidegate,
  startTidegate,
  type TidegateProcess,
} from "tidegate-test-support/tidegate-process";
import { type TestContext, test } from "vitest";
import type { History } from "../../../packages/server/src/node/history-resources.ts";
import {
  admin,
  assertUsable,
  card,
  check,
  openDashboard,
  POLICIES,
  press,
  screenshot,
  see,
  submit,
  visit,
} from "./dashboard-browser.ts";

const OPTIONS = { tags: "release", timeout: 600_000 };

const figureOf = (page: Page, label: string) => page.locator(`.tiles dt:text-is("${label}") + dd`);

async function startPair(t: TestContext) {
  const redis = await startRedis();
  const proxy = await startFaultProxy({ target: redis.port });
  const folder = temporaryFolder("dashboard");
  const customers = join(folder, "customers.csv");
  writeFileSync(customers, "key,plan\nada,pro\n");

  const writeYaml = (blockFor: string) => `
store: redis://127.0.0.1:${proxy.port}
applications: true
data: { directory: ${folder} }
policies:
  api:
    timeout: 1s
    limits: [{ name: quota, algorithm: calendar-window, limit: 100, per: year }]
    plans: { pro: [{ name: quota, algorithm: calendar-window, limit: 900, per: year }] }
    overridesFile: ${customers}
  login:
    timeout: 1s
    blockFor: ${blockFor}
    limits: [{ algorithm: sliding-log, limit: 2, window: 1d }]
`;
  const start = () => startTidegate(writeYaml("1h"));
  const nodes: [TidegateProcess, TidegateProcess] = await Promise.all([start(), start()]);
  t.onTestFinished(async () => {
    await Promise.all(nodes.map((node) => node.stop()));
    await proxy.stop();
    await redis.stop();
  });

  let page: Page | undefined;
  /** Replaces both nodes, and opens a page of the second. */
  async function restartAndOpen(path: string, { blockFor = "1h" } = {}): Promise<Page> {
    await page?.close();
    const replace = (index: 0 | 1) => replaceTidegate(nodes[index], writeYaml(blockFor));
    [nodes[0], nodes[1]] = await Promise.all([replace(0), replace(1)]);
    page = await openDashboard(t, nodes[1], path);
    return page;
  }
  return { nodes, redis, proxy, customers, restartAndOpen };
}

type Pair = Awaited<ReturnType<typeof startPair>>;

async function showSameFigures({ nodes, restartAndOpen }: Pair) {
  for (let sent = 0; sent < 40; sent += 1) await check(nodes[sent % 2]!, `user:${sent}`);
  for (const node of nodes) await check(node, "greedy", 101);

  const page = await restartAndOpen("");
  await see(page, /last minute on 2 nodes/);
  assert.equal(await figureOf(page, "Requests").innerText(), "42");
  assert.match(await figureOf(page, "Denied").innerText(), /^2 /);
  await see(figureOf(page, "Distinct keys"), "about");
  await see(card(page, "Limited now"), "greedy");
  await page
    .getByRole("img", { name: /Allowed 40, Denied 2/ })
    .first()
    .waitFor();
  await screenshot(page, "restarts-figures");

  await visit(page, "search?key=user:");
  await see(page, /the ten busiest of each policy.*enter the whole key/);
  await screenshot(page, "restarts-search");
}

async function showPaidCustomer({ redis, restartAndOpen }: Pair) {
  const quota = (limit: number) => [calendarWindow({ name: "quota", limit, per: "year" })];
  const limiter = createLimiter({
    store: redisStore({ url: redis.url }),
    policies: { shop: { limits: quota(5), plans: { pro: quota(100) }, timeout: "1s" } },
  });
  try {
    await joinDashboard(limiter, { name: "shop" });
    for (const cost of [5, 1]) await limiter.check({ policy: "shop", key: "bob", cost });

    // Bob pays for the plan "pro". Only the application's database has that.
    const page = await restartAndOpen("key?policy=shop&key=bob");
    await see(
      page.locator(".verdict.warn h2"),
      /^Over its limit as of its last request: .* may pass/,
    );
    await see(page.locator(".verdict"), "Otherwise the wait ends");
    await screenshot(page, "restarts-paid");
    await assertUsable(page);

    await limiter.check({ policy: "shop", key: "bob", plan: "pro" });
    await see(page.locator(".verdict h2"), /^Allowed: .* 94 of 100 left/);
  } finally {
    await limiter.close();
  }
}

async function showLargeRequest({ nodes, restartAndOpen }: Pair) {
  for (const [index, cost] of [60, 50, 1, 1].entries()) await check(nodes[index % 2]!, "cy", cost);

  const page = await restartAndOpen("key?policy=api&key=cy");
  await see(page.locator(".verdict h2"), /^Allowed: .* 38 of 100 left/);
  await see(page.locator(".verdict"), /1 request was denied .* at a cost of 50/);
}

async function showLockedKeys({ nodes, restartAndOpen }: Pair) {
  for (const cost of [2, 1]) await check(nodes[0], "mallory", cost, "login");

  const page = await restartAndOpen("", { blockFor: "1s" });
  await see(
    card(page, "Limited now").getByRole("listitem").filter({ hasText: "mallory" }),
    /^blocked for (59 m|1 h)/,
  );
  await screenshot(page, "restarts-locked");

  await visit(page, "policy?name=login");
  await see(card(page, "Limits"), "A denial blocks the key for 1 s");
  await screenshot(page, "restarts-policy");
}

async function showReload({ nodes, customers, restartAndOpen }: Pair) {
  writeFileSync(customers, "key,plan\nada,pro\ndee,pro\n");
  for (const node of nodes) {
    await eventually(async () => assert.equal((await check(node, "dee", 0)).limit, 900));
  }

  const page = await restartAndOpen("changes");
  const entry = page.locator(".entry", { hasText: "1 key gains a plan" });
  await see(entry, /reloaded \S*customers\.csv/);
  assert.doesNotMatch(await entry.innerText(), /tidegate\.yaml/);
  await screenshot(page, "restarts-reload");
}

async function showFormWords({ nodes, restartAndOpen }: Pair) {
  const page = await restartAndOpen("key?policy=api&key=eve");
  const dialog = page.getByRole("dialog");

  await press(page, "Edit settings");
  await dialog.getByLabel("Limit", { exact: true }).fill("200");
  // A colleague on the other node is quicker.
  const limits = [{ name: "quota", algorithm: "calendar-window", limit: 300, per: "year" }];
  await admin(nodes[0], "policies/api/overrides", { key: "eve", limits, for: "1h" });
  await submit(page);
  await see(dialog, "Nothing was saved");
  assert.doesNotMatch(await dialog.innerText(), /revision/);
  await screenshot(page, "restarts-conflict");
  await page.keyboard.press("Escape");

  await press(page, "Grant units");
  await page.getByRole("spinbutton", { name: "Units" }).fill("5");
  await page.getByLabel("End of the billing period").fill("2020-01-01T00:00");
  await submit(page);
  await see(dialog, "The end must be after the time of the grant.");
  assert.doesNotMatch(await dialog.innerText(), /periodEnd/);
}

/** Both nodes are replaced while Redis is down, so they lose their requests and the beginning of the outage. */
async function showLostHistory({ nodes, proxy, restartAndOpen }: Pair) {
  const from = new Date().toISOString();
  const readHistory = (node: TidegateProcess, key = "") =>
    admin<History>(node, `history?fine=true&from=${from}${key && `&policy=api&key=${key}`}`);
  /** Waits until each node has written an interval, by reading it on the other. */
  async function waitForWrites(key: string) {
    for (const node of nodes) await check(node, key, 101);
    for (const node of nodes) {
      await eventually(
        async () => assert.equal((await readHistory(node, key)).key?.denied, 2),
        60_000,
      );
    }
  }

  await waitForWrites("before");
  await proxy.turn({ kind: "refuse" });
  for (const node of nodes) await check(node, "lost");
  const inOutage = new Date().toISOString();
  const page = await restartAndOpen("nodes");
  await see(page, "Redis is down");
  await proxy.turn({ kind: "pass" });
  await waitForWrites("after");

  const { unrecorded, now } = await readHistory(nodes[0]);
  assert.ok(unrecorded.some((period) => period.from <= inOutage && inOutage <= period.to));

  await visit(page, `?from=${from}&to=${now}`);
  await page
    .getByRole("img", { name: /Shaded: .*no history/ })
    .first()
    .waitFor();
  await see(page, "Requests may be missing");
  await see(figureOf(page, "Requests"), "+ unknown");
  await see(card(page, "Events"), "for at least");
  await screenshot(page, "restarts-lost");
  await assertUsable(page);
}

test(
  "two nodes on Redis state only what they know, with a restart in each step",
  OPTIONS,
  async (t) => {
    const pair = await startPair(t);

    await showSameFigures(pair);
    await showPaidCustomer(pair);
    await showLargeRequest(pair);
    await showLockedKeys(pair);
    await showReload(pair);
    await showFormWords(pair);
    await showLostHistory(pair);
  },
);

test("a service without Redis or changes finds a denial after a crash", OPTIONS, async (t) => {
  const yaml = `${POLICIES}data: { directory: ${temporaryFolder("dashboard")} }\n`;
  let node = await startTidegate(yaml);
  t.onTestFinished(() => node.stop());
  const { problem } = await check(node, "ada", 9);
  await node.stop();
  node = await replaceTidegate(node, yaml);

  const page = await openDashboard(t, node);
  await page.getByLabel("Key or denial id").fill(problem.instance);
  await page.keyboard.press("Enter");

  await see(page, "The denial with this id");
  await see(page.getByRole("heading", { level: 1 }), "ada");
  await screenshot(page, "restarts-denial");
});
