// Time ranges, the search, and keys that are denied without recent traffic. Nodes from `startRecording` run on a manual
// clock, and record their traffic when a test calls `jump`. `at("03:00")` is a time on 2 February 2027.

import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis } from "tidegate-test-support/redis-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { type TestContext, test } from "vitest";
import { at, createClock, startRecording } from "../../../packages/control/test/history/support.ts";
import { adminOf, bucket } from "../../../packages/server/test/frontends/admin/support.ts";
import {
  assertUsable,
  card,
  check,
  exposeNextChart,
  openAt,
  openDashboard,
  POLICIES,
  press,
  save,
  screenshot,
  see,
  startNode,
  visit,
} from "./dashboard-browser.ts";

extendTimeouts();

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

/** A key has 3 units, so a cost of 9 is always denied. */
const api = {
  limits: [{ algorithm: "sliding-log", limit: 3, window: "1d" }],
  timeout: "1s",
} as const;

async function startOwnRedis(t: TestContext) {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  return redis;
}

const figureOf = (page: Page, label: string) => page.locator(`.tiles dt:text-is("${label}") + dd`);

test("a key that was denied 30 minutes ago has its denials in the search and on its page", async (t) => {
  const { timers, jump } = createClock(at("09:00"));
  const node = await startRecording(t, { policies: { api } }, timers);
  for (let sent = 0; sent < 5; sent += 1) await node.check("ann");
  for (let minute = 0; minute < 30; minute += 1) jump(MINUTE_MS);

  const page = await openAt(t, node, at("09:30"), "search?key=ann");
  await see(page, "2 requests were denied");
  await page.getByRole("link", { name: "ann", exact: true }).click();
  await see(page.locator(".verdict"), "2 requests were denied");
  await page.getByRole("img", { name: "Allowed 3, Denied 2" }).waitFor();

  await page.getByRole("link", { name: "Now" }).click();
  await see(page, "no history in the last 15 minutes. Choose a longer range");
});

test("the search says that it has more matches, or cannot read the history", async (t) => {
  const redis = await startOwnRedis(t);
  const { timers, jump } = createClock(at("09:00"));
  const node = await startRecording(t, { store: redis.url, policies: { api } }, timers);
  for (let user = 0; user < 25; user += 1) await node.check(`user:${user}`, 9);
  for (let minute = 0; minute < 10; minute += 1) jump(MINUTE_MS);

  const page = await openAt(t, node, at("09:10"), "search?key=user");
  await see(page, "25 keys match, and only 20 are listed.");

  await redis.stop();
  await visit(page, "search?key=user:7");
  await see(card(page, "Keys that contain it"), "The search is incomplete");
  assert.doesNotMatch(await page.locator("main").innerText(), /No match was recorded/);
});

test("a range whose history was lost has a band, and does not look quiet", async (t) => {
  const redis = await startOwnRedis(t);
  const { timers, jump } = createClock(at("09:00"));
  const node = await startRecording(t, { store: redis.url, policies: { api } }, timers);
  async function sendForMinutes(minutes: number) {
    for (let minute = 0; minute < minutes; minute += 1) {
      await node.check("ann");
      jump(MINUTE_MS);
    }
  }
  await sendForMinutes(20);
  await eventually(async () => assert.equal((await redis.client.keys("*history:1-*")).length, 20));
  await redis.client.flushall();
  await sendForMinutes(10);

  const page = await openAt(t, node, at("09:30"));
  for (const path of ["?", "policy?name=api&", "key?policy=api&key=ann&"]) {
    await visit(page, `${path}from=${at("09:05")}&to=${at("09:15")}`);
    await see(page, "Nothing is recorded for 10 m of this range");
    await page.getByRole("img", { name: "Shaded: no history" }).first().waitFor();
  }

  await visit(page, `?from=${at("09:00")}`);
  await see(figureOf(page, "Requests"), "+ unknown");
  await page.getByRole("img", { name: "Shaded: no history" }).first().waitFor();
  await assertUsable(page);
  await screenshot(page, "ranges-lost");
});

test("an outage without requests has a chart with a band", async (t) => {
  const redis = await startOwnRedis(t);
  const node = await startNode(t, `${POLICIES}store: ${redis.url}\n`);
  const page = await openDashboard(t, node);
  await see(page, "on 1 node");

  await redis.stop();

  await page
    .getByRole("img", { name: /Shaded: .*outage/ })
    .first()
    .waitFor();
  await screenshot(page, "ranges-outage");
});

test("a burst is drawn once", async (t) => {
  const { timers, jump } = createClock(at("09:00"));
  const node = await startRecording(t, { policies: { api } }, timers);
  for (let sent = 0; sent < 20; sent += 1) await node.check("ann", 9);
  jump(15_000);
  const page = await openAt(t, node, at("09:00"), "nodes");
  await exposeNextChart(page);

  await visit(page, "");

  // Each value holds until the next point. The burst is in the first step, which has ten seconds.
  await eventually(async () => {
    const [times, , denied] = await page.evaluate<number[][]>("window.plot?.data ?? []");
    const ends = times!.filter((_, index) => denied![index - 1] === 20 && denied![index] !== null);
    assert.deepEqual(ends, [times![0]! + 10]);
  });
  await screenshot(page, "ranges-burst");
});

test("keys that blockFor has locked stay listed without traffic, and can be blocked", async (t) => {
  const redis = await startOwnRedis(t);
  const { timers, jump } = createClock(at("09:00"));
  const policies = { api: { ...api, blockFor: "1h" } };
  const node = await startRecording(t, { store: redis.url, policies }, timers);
  for (let bot = 0; bot < 30; bot += 1) {
    for (const cost of [3, 1]) await node.check(`bot:${bot}`, cost);
  }
  for (let minute = 0; minute < 10; minute += 1) jump(MINUTE_MS);

  const page = await openAt(t, node, at("09:10"));
  const limited = card(page, "Limited now");
  await press(limited, "Show more (20 left)");
  await screenshot(page, "ranges-locked");
  await assertUsable(page);
  await press(limited, "Show more (10 left)");
  assert.equal(await limited.getByText(/^blocked for (59 m|1 h)/).count(), 30);

  // With a raised limit, the block is the only reason for a denial.
  await node.override({ key: "bot:7", limits: [{ ...api.limits[0], limit: 99 }] });
  await limited.getByRole("link", { name: "bot:7", exact: true }).click();
  await see(page, /^Denied: the key is blocked/);
  await press(page, "Block");
  await save(page);
  await see(page, /^Denied: an override blocks the key/);
});

test("every link to a blocked key of over 200 characters shows its block", async (t) => {
  const node = await startNode(t);
  const key = "long".repeat(60);
  await adminOf(node.adminPort).override({ key, blocked: true });
  await check(node, key);
  const page = await openDashboard(t, node);

  for (const path of ["changes", "policy?name=api", ""]) {
    await visit(page, path);
    await page.locator("main a.cut").last().click();
    await see(page, /^Denied: an override blocks the key/);
  }

  await press(page, "Unblock");
  await save(page);
  assert.equal((await check(node, key)).allowed, true);
});

test("an override from the ranking replaces the one that a long key has", async (t) => {
  const node = await startNode(t);
  const key = "long".repeat(60);
  await adminOf(node.adminPort).override({ key, limits: bucket(9) });
  await check(node, key, 99);
  const page = await openDashboard(t, node);

  await page.locator(".ranking a").click();
  await press(page, "Block");
  await save(page);

  assert.equal((await check(node, key)).allowed, false);
});

test("the ranges 2h, 24h and 7d have their own totals, across the turn of a month", async (t) => {
  const redis = await startOwnRedis(t);
  const { timers, jump } = createClock("2027-01-25T09:30:00.000Z");
  const start = () => startRecording(t, { store: redis.url, policies: { api } }, timers);
  const writer = await start();
  // One denial in each hour of eight days, until 2 February at 08:30.
  for (let hour = 0; hour < 8 * 24; hour += 1) {
    await writer.check("ann", 9);
    jump(HOUR_MS);
    await writer.history();
  }
  await writer.service.drain();
  jump(at("10:00"));
  const page = await openAt(t, await start(), at("10:00"));

  for (const [range, denials] of Object.entries({
    "last=2h": 1,
    "last=24h": 23,
    "last=7d": 7 * 24 - 1,
    "from=2027-01-31T21:00:00Z&to=2027-02-01T03:00:00Z": 6,
  })) {
    await visit(page, `?${range}`);
    await see(figureOf(page, "Denied"), new RegExp(`^${denials}$`));
  }
  await see(page, /^Traffic from 31 Jan, 21:00:00 UTC to 1 Feb, 03:00:00 UTC/);

  await visit(page, "key?policy=api&key=ann&last=7d");
  await see(page.locator(".verdict"), "167 requests were denied");
  await see(page.locator(".verdict"), "The first denial was on 26 Jan, 10:30");
  await see(page.locator(".u-legend").first(), /^167$/);
  await screenshot(page, "ranges-week");

  await visit(page, "?last=soon");
  await see(page.getByRole("alert"), "“soon” is not a time range");
});

test("a monthly quota starts again at the turn of the month, and its denials stay", async (t) => {
  const { timers, jump } = createClock("2027-01-31T23:58:30.000Z");
  const clock = { now: () => 1_000 * Date.parse(timers.timestamp()) };
  const limits = [{ algorithm: "calendar-window", limit: 3, per: "month" }] as const;
  const node = await startRecording(t, { policies: { api: { limits } } }, timers, clock);
  await node.call("POST", "/policies/api/grants", { key: "ann", units: 2 });
  for (let sent = 0; sent < 7; sent += 1) await node.check("ann");

  const page = await openAt(t, node, timers.timestamp(), "key?policy=api&key=ann");
  // The verdict and the card of the limits word the same 90 seconds alike.
  await see(page, "Allowed again in 1 m 30 s.");
  await see(page, "and 2 granted · full again in 1 m 30 s");
  await see(page, "5 of 5 used");
  await see(page, "The wait ends on 1 Feb, 00:00:00 UTC.");

  jump(2 * MINUTE_MS);
  await see(page, "0 of 3 used");
  await see(page.locator(".verdict"), "2 requests were denied");
});

test("the table of nodes fits a phone", async (t) => {
  const page = await openDashboard(t, await startNode(t), "nodes");
  await page.setViewportSize({ width: 375, height: 700 });
  await see(page, "memory");

  for (const cell of await page.locator("tbody td").all()) {
    const { x, width } = (await cell.boundingBox())!;
    assert.ok(x + width <= 375, `"${await cell.innerText()}" ends at ${x + width} px`);
  }
  await screenshot(page, "nodes-phone");
});
