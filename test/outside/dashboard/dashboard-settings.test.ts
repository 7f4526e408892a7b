// The table of a key's settings and the verdict on a key, as an operator uses them. Screenshots go to
// node_modules/.cache/screenshots.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import type { Page } from "playwright-core";
import { ADMIN_TOKEN } from "tidegate-test-support/admin-token";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis } from "tidegate-test-support/redis-server";
import type { TidegateProcess } from "tidegate-test-support/tidegate-process";
import { type TestContext, test } from "vitest";
import { createClock, startRecording } from "../../../packages/control/test/history/support.ts";
import { loadConfiguration } from "../../../packages/server/src/configuration.ts";
import { accepted, inDirectory } from "../../../packages/server/test/config/support.ts";
import { adminOf } from "../../../packages/server/test/frontends/admin/support.ts";
import { startDashboard } from "../../../packages/server/test/node/dashboard-support.ts";
import { startTestService } from "../../../packages/server/test/service-support.ts";
import { ShiftedDeployment } from "../clients/shifted-deployment.ts";
import {
  assertUsable,
  browser,
  card,
  check,
  openAt,
  openDashboard,
  POLICIES,
  press,
  save,
  screenshot,
  see,
  setting,
  startNode,
  submit,
  visit,
} from "./dashboard-browser.ts";

const SLOW = { tags: "release", timeout: 600_000 };
const HOUR = 'Limit "hour"';
const MONTH = 'Limit "month"';
const hour = (limit: number) => ({
  algorithm: "sliding-window",
  name: "hour",
  limit,
  window: "1h",
});
const month = (limit: number) => ({
  algorithm: "calendar-window",
  name: "month",
  limit,
  per: "month",
});
const API = {
  timeout: "1s",
  limits: [hour(10), month(1_000)],
  plans: { pro: [hour(50), month(100_000)] },
  overrides: [
    { key: "mallory", blocked: true },
    { key: "in-file", plan: "pro" },
    { key: "vip-*", limits: [hour(500)] },
  ],
};
const DAILY = {
  timeout: "1s",
  limits: [{ algorithm: "sliding-window", limit: 100, window: "1d" }],
};
const BUSY_KEYS = Array.from({ length: 12 }, (_, index) => `busy-${index}`);
const keyPage = (key: string, policy = "api") => `key?${new URLSearchParams({ policy, key })}`;
const verdict = (page: Page) => page.locator(".verdict");

/** Two nodes on one Redis, with twelve busy keys. The second serves the dashboard. */
async function startPair(t: TestContext) {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const start = (policies: object = { api: API, daily: DAILY }) =>
    startNode(t, JSON.stringify({ policies, store: redis.url }));
  const nodes = await Promise.all([start(), start()]);
  for (const key of BUSY_KEYS) {
    for (const node of nodes)
      await Promise.all([check(node, key, 4), check(node, key, 48, "daily")]);
  }

  const limitsOn = async (node: TidegateProcess, key: string) => {
    const { blocked, limits } = await adminOf(node.adminPort).explain({ policy: "api", key });
    return blocked ? "blocked" : limits.map(({ limit }) => limit);
  };
  return {
    nodes,
    start,
    admin: adminOf(nodes[1].adminPort),
    page: await openDashboard(t, nodes[1]),
    async restartFirst() {
      await nodes[0].drain();
      nodes[0] = await start();
    },
    expect: (key: string, wanted: number[] | "blocked") =>
      eventually(async () => {
        for (const node of nodes) assert.deepEqual(await limitsOn(node, key), wanted, key);
      }),
  };
}

async function edit(page: Page, key: string): Promise<void> {
  await visit(page, keyPage(key));
  await see(page.locator("h1"), key);
  await press(page, "Edit settings");
}

const fill = (page: Page, name: string, label: string, text: string) =>
  setting(page, name)
    .getByLabel(label, { exact: label === "Limit" })
    .first()
    .fill(text);
const outlook = (page: Page, name: string) => setting(page, name).locator("output");

test("a change of one limit leaves the others, and Undo reverts a whole save", SLOW, async (t) => {
  const { admin, page, restartFirst, expect } = await startPair(t);

  for (const [key, name, end] of [
    ["ada", HOUR, "never"],
    ["bob", MONTH, "30 days"],
  ] as const) {
    await admin.override({ key, limits: [month(5_000)] });
    await admin.override({ key, limits: [hour(40)], for: "1h" });
    await edit(page, key);
    await fill(page, name, "Ends after", end);
    await see(outlook(page, name), end === "never" ? /^40 / : /^5,000 .* until .*, then 1,000 /);
    await screenshot(page, `settings-form-${key}`);
    await assertUsable(page);
    await save(page);
    await expect(key, [40, 5_000]);
  }

  // The month of "bob" now ends in 30 days.
  await edit(page, "bob");
  await fill(page, HOUR, "Limit", "90");
  await fill(page, HOUR, "Ends after", "4s");
  await save(page);
  await see(setting(page, MONTH, "page"), /^1,000 per month/);
  await screenshot(page, "settings-page");
  await expect("bob", [10, 5_000]);
  await assertUsable(page);

  await edit(page, "eve");
  await page.getByLabel("Plan").selectOption("pro");
  await fill(page, HOUR, "Limit", "20");
  await save(page);
  await expect("eve", [20, 100_000]);
  await restartFirst();
  await press(page, "Undo");
  await save(page);

  await expect("eve", [10, 1_000]);
  await expect("ada", [40, 5_000]);
  await expect("bob", [10, 5_000]);
});

test("the form has the billing day, and the numbers that a plan would give", SLOW, async (t) => {
  const { admin, page, restartFirst, expect } = await startPair(t);

  await edit(page, "ada");
  await page.getByLabel("Billing day").fill("15");
  assert.equal(await page.getByLabel("Starts on").count(), 0);
  await save(page);
  await press(page, "Edit settings");
  await page.getByLabel("Plan").selectOption("pro");
  await see(outlook(page, MONTH), "100,000 per month from day 15");
  await save(page);

  await admin.override({ key: "bob", limits: [hour(20)] });
  for (const [key, size] of [
    ["bob", 20],
    ["vip-1", 50],
  ] as const) {
    await edit(page, key);
    await page.getByLabel("Plan").selectOption("pro");
    await see(outlook(page, MONTH), /^100,000 /);
    await see(outlook(page, HOUR), new RegExp(`^${size} `));
    await screenshot(page, `settings-plan-${key}`);
    await save(page);
  }

  await restartFirst();
  await expect("bob", [20, 100_000]);
  await expect("vip-1", [50, 100_000]);
  await expect("ada", [50, 100_000]);
  assert.match(
    (await admin.explain({ policy: "api", key: "ada" })).limits[1]!.summary,
    /from day 15/,
  );
});

test("the file's values get no end, and an unblock holds until its own", SLOW, async (t) => {
  const { page, start, restartFirst, expect } = await startPair(t);

  for (const [key, name] of [
    ["in-file", "Plan"],
    ["mallory", "Block"],
  ] as const) {
    await edit(page, key);
    await see(outlook(page, name), /^(pro|blocked)$/);
    assert.equal(await page.getByLabel("Ends after").count(), 0);
    await press(page, "Cancel");
  }

  await press(page, "Unblock");
  assert.equal(await page.getByLabel("Unblock for").inputValue(), "1 day");
  await save(page);
  await see(page, 'delete blocked: true from the entry for "mallory"');
  await see(setting(page, "Block", "page"), "From the configuration file");
  await screenshot(page, "settings-unblocked");

  await (await start({ other: DAILY })).drain();
  await restartFirst();
  await expect("mallory", [10, 1_000]);

  await press(setting(page, "Block", "page"), "Remove");
  await save(page);
  await expect("mallory", "blocked");
  await press(page, "Unblock");
  await page.getByLabel("Unblock for").fill("5s");
  await save(page);
  await see(page, /^Allowed/);
  await expect("mallory", "blocked");
});

test("the verdict is what is left now, and the last denial stands below it", SLOW, async (t) => {
  const { nodes, admin, page, restartFirst } = await startPair(t);
  const from = new Date(Date.now() - 60_000).toISOString();
  for (const cost of [500, 2, 2, 2]) await check(nodes[0], "large", cost, "daily");
  for (const cost of [90, 20, 20, 20, 20]) await check(nodes[0], "nearly", cost, "daily");
  await restartFirst();

  const pastRange = `&from=${from}&to=${new Date().toISOString()}`;
  for (const range of ["", pastRange]) {
    await visit(page, keyPage("large", "daily") + range);
    await see(
      verdict(page),
      /last denial was on \d+ \w+, \d\d:\d\d UTC.* cost of 500 .* will not help/,
    );
    await see(verdict(page).locator("h2"), /^Allowed: .* 94 of 100 left\.$/);
    await see(page, "6 of 100 used");
    assert.equal(await page.getByText("exceeded").count(), 0);
  }
  await screenshot(page, "verdict-large");

  await visit(page, keyPage("nearly", "daily"));
  await see(verdict(page).locator("h2"), /10 of 100 left/);
  await see(verdict(page), /cost of 20 must wait until \d+ \w+/);
  await screenshot(page, "verdict-nearly");

  await admin.override({ key: "nearly", blocked: true }, "daily");
  await see(verdict(page), /^Denied: an override blocks/);
  await see(page, "90 of 100 used");
  await screenshot(page, "verdict-blocked");
});

test("a chart has a gap where a key was not recorded, and no list claims what it does not know", async (t) => {
  const { timers, jump } = createClock("2027-02-02T03:00:00.000Z");
  const api = { limits: [month(100)], blockFor: "1h" };
  const node = await startRecording(t, { policies: { api } } as never, timers);
  await node.check("ada", 5);
  jump(60_000);
  for (const key of ["ada", ...BUSY_KEYS]) await node.check(key, key === "ada" ? 1 : 50);
  jump(120_000);
  // The ranking has 20 keys, and the list of blocks has all.
  for (let key = 0; key < 22; key += 1)
    await node.check(`locked-${key}`, 60).then(() => node.check(`locked-${key}`, 60));
  jump(10_000);

  const page = await openAt(t, node, timers.timestamp());
  await see(card(page, "Limited now"), "2 more denials for keys without a number here.");

  await visit(page, `${keyPage("ada")}&from=2027-02-02T03:00:00Z&to=2027-02-02T03:02:00Z`);
  await see(card(page, "Requests"), "gaps were not recorded");
  await screenshot(page, "verdict-gap");
  const query = "policy=api&key=ada&from=2027-02-02T03:00:00Z&to=2027-02-02T03:03:00Z";
  const { key } = await node.call<{ key: { points: object[] } }>("GET", `/history?${query}`);
  assert.deepEqual(
    key.points.map((point) => "isUnrecorded" in point),
    [false, true, false],
  );

  await page.route("**/history?*", () => {});
  await visit(page, "?last=1h");
  await see(card(page, "Most denied"), "Loading…");
});

test("the form changes a joined application, and overwrites no other line", SLOW, async (t) => {
  const { node, startApplication } = await startDashboard(t);
  const limiter = await startApplication({ policies: { api: API } as never });
  const page = await openDashboard(t, { adminPort: node.service.addresses.admin.port });
  const expect = (wanted: number[]) =>
    eventually(() =>
      assert.deepEqual(
        limiter.describe("api", "ada").limits.map(({ limit }) => limit),
        wanted,
      ),
    );

  await edit(page, "ada");
  await page.getByLabel("Plan").selectOption("pro");
  await fill(page, HOUR, "Limit", "20");
  await fill(page, HOUR, "Ends after", "never");
  await see(outlook(page, MONTH), /^100,000 /);
  await save(page);
  await expect([20, 100_000]);
  await press(page, "Undo");
  await save(page);
  await expect([10, 1_000]);

  await node.override({ key: "ada", limits: [hour(20)] });
  await node.override({ key: "ada", limits: [hour(40)], for: "1h" });
  await visit(page, "changes");
  await edit(page, "ada");
  await fill(page, HOUR, "Ends after", "never");
  await submit(page);
  await see(page, "already has a standing change");

  await setting(page, HOUR).getByLabel("Remove this change").last().check();
  await save(page);
  await expect([40, 1_000]);
  assert.equal((await node.explain({ policy: "api", key: "ada" })).layers?.length, 1);
});

test("the forms work under TLS", async (t) => {
  const pem = (name: string) =>
    readFileSync(new URL(`../../fixtures/tls/nodes/${name}.pem`, import.meta.url), "utf8");
  const files = {
    "tidegate.yaml": `${POLICIES}tls: { cert: cert, key: key }`,
    cert: pem("certificate"),
    key: pem("key"),
  };
  const { policies, tls } = accepted(
    await inDirectory(files, (directory) => loadConfiguration({ environment: {}, directory })),
  );
  const { service } = await startTestService(t, { policies, tls });
  await service.ready();

  // The certificate is a fixture, whose authority the browser does not have.
  const page = await browser.newPage({ ignoreHTTPSErrors: true });
  t.onTestFinished(() => page.close());
  await page.goto(`https://127.0.0.1:${service.addresses.admin.port}/#token=${ADMIN_TOKEN}`, {
    waitUntil: "commit",
  });
  await see(page, "Signed in as local");

  await edit(page, "ada");
  await page.getByLabel("Capacity").fill("9");
  await see(outlook(page, 'Limit "api"'), /^burst of 9.* then burst of 3/);
  await save(page);
  await see(page, "0 of 9 used");

  for (const [button, result] of [
    ["Block", /^Denied/],
    ["Unblock", /^Allowed/],
    ["Remove", "0 of 3 used"],
    ["Undo", "0 of 9 used"],
  ] as const) {
    await press(page, button);
    await save(page);
    await see(page, result);
  }
});

test(
  "an open page follows the end of a month, and dates the period as the export does",
  SLOW,
  async (t) => {
    const deployment = await ShiftedDeployment.create({ policies: { api: API } });
    t.onTestFinished(() => deployment.close());
    await deployment.start("2040-01-31T23:59:15Z");
    const [first, second] = deployment.services;
    const admin = adminOf(first!.adminPort);
    await eventually(() =>
      admin.override({ key: "ada", limits: [month(5_000)], until: "2040-02-01T00:00:00Z" }),
    );
    await check(first!, "ada", 7);

    const page = await browser.newPage({ timezoneId: "America/Los_Angeles" });
    t.onTestFinished(() => page.close());
    page.setDefaultTimeout(90_000);
    await page.goto(`http://127.0.0.1:${second!.adminPort}/#token=${ADMIN_TOKEN}`, {
      waitUntil: "commit",
    });
    await see(page, "Signed in as local");
    await visit(page, keyPage("ada"));
    await see(page, "7 of 5,000 used");
    await see(setting(page, MONTH, "page"), /^31 Jan 2040, 16:00:00/);

    await see(page, "0 of 1,000 used");
    await see(card(page, "Closed periods"), "1 Jan 2040, 00:00:00 UTC to 1 Feb 2040, 00:00:00 UTC");
    await see(card(page, "Closed periods"), "7 of 5,000 used");
    await screenshot(page, "settings-month-end");
  },
);
