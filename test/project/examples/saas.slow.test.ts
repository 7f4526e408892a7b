// The small SaaS of docs/recipes/plans.md: on a manual clock without a store, and as a process on a real Redis.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { fileURLToPath } from "node:url";
import { manualClock } from "tidegate";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { type TestContext, test } from "vitest";
import { type Customer, createSaas } from "../../../examples/saas/app.ts";

const SERVER = fileURLToPath(new URL("../../../examples/saas/server.ts", import.meta.url));

/** Returns the calls of a customer. */
function visit(url: string, token: string) {
  const call = (path: string, method = "GET") =>
    fetch(url + path, { method, headers: { authorization: `Bearer ${token}` } });
  const page = async () => (await (await call("/")).text()).replaceAll(/<.*?>/g, "");
  /** Makes some calls, and returns how many were allowed. */
  async function allowed(times: number, path = "/api/forecast", method?: string) {
    let count = 0;
    for (let time = 0; time < times; time += 1) count += Number((await call(path, method)).ok);
    return count;
  }
  return { call, page, allowed };
}

async function open(context: TestContext) {
  const clock = manualClock(new Date("2026-03-31T23:00:00Z"));
  const ada: Customer = { id: "ada", token: "a", plan: "free", credits: 2 };
  const mails: string[] = [];
  const saas = createSaas({
    customers: [ada, { id: "grace", token: "g", plan: "pro", credits: 1 }],
    sendMail: (customer, text) => void mails.push(`${customer}: ${text}`),
    clock,
  });
  const server = saas.app.listen(0, "127.0.0.1");
  context.onTestFinished(() => {
    server.close();
  });
  await once(server, "listening");
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { ...saas, ...visit(url, "a"), url, clock, ada, mails };
}

test("a month: two mails, an upgrade, and the total in the next month", async (context) => {
  const { allowed, page, clock, ada, mails, lastMonth } = await open(context);

  assert.equal(await allowed(90), 90);
  clock.advanceMs(60_000);
  assert.equal(await allowed(15), 10);
  assert.deepEqual(mails, [
    "ada: You have used 80 of 100 requests.",
    "ada: You have used 100 of 100 requests.",
  ]);

  ada.plan = "pro";
  assert.equal(await allowed(1), 1);
  assert.match(await page(), /101 of 100,000 used in the period from March 1, 2026/);

  clock.advanceMs(3_600_000);
  assert.match(await page(), /\s0 of 100,000 .*renews on May 1, 2026. Last month: 101/s);
  assert.deepEqual(Object.fromEntries(await lastMonth()), { ada: 101, grace: 0 });
});

test("a subscription begins its own period, and the page shows when requests are possible again", async (context) => {
  const { allowed, page, ada } = await open(context);
  await allowed(100);
  assert.match(await page(), /possible on Wed, 01 Apr 2026 00:00:00/);

  Object.assign(ada, { plan: "pro", billingDay: 31 });
  assert.match(await page(), /100 of 100,000 .*renews on April 30/s);
});

test("exports spend the month's allowance first and credits second, also in parallel", async (context) => {
  const { allowed, call, page, clock, ada } = await open(context);
  ada.plan = "pro";

  assert.equal(await allowed(2, "/exports", "POST"), 2);
  assert.match(await page(), /2 left, 0 used/);

  const responses = await Promise.all(Array.from({ length: 8 }, () => call("/exports", "POST")));
  assert.equal(responses.filter(({ ok }) => ok).length, 3);

  clock.advanceMs(3_600_000);
  assert.equal(await allowed(5, "/exports", "POST"), 3);
  assert.match(await page(), /0 left, 2 used/);
});

test("credits never refill, and a purchase adds to them", async (context) => {
  const { allowed, call, page, clock } = await open(context);
  assert.equal(await allowed(3, "/exports", "POST"), 2);

  clock.advanceMs(10 * 365 * 86_400_000);
  assert.equal(await allowed(1, "/exports", "POST"), 0);

  await call("/credits", "POST");
  assert.equal(await allowed(1, "/exports", "POST"), 1);
  assert.match(await page(), /9 left, 3 used/);
});

test("the customer comes from the login, and from no other header", async (context) => {
  const { url } = await open(context);
  assert.equal((await fetch(url, { headers: { "x-customer": "ada" } })).status, 401);

  const login = await fetch(`${url}/login/g`, { redirect: "manual" });
  const cookie = login.headers.get("set-cookie")!.split(";")[0]!;
  assert.match(await (await fetch(url, { headers: { cookie } })).text(), /Usage of grace/);
});

/** Starts the server as a process, and returns the calls of the customer whose login it prints. */
async function startProcess(context: TestContext, ...args: string[]) {
  const child = spawn(process.execPath, ["--conditions=@tidegate/source", SERVER, "0", ...args]);
  context.onTestFinished(() => {
    child.kill("SIGKILL");
  });

  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (output += text));
  const [, url, token] = await eventually(
    () => /(\S+)\/login\/(\S+)/.exec(output) ?? assert.fail(output),
  );
  return { ...visit(url!, token!), output: () => output };
}

test("the server starts without a Redis", { tags: "long" }, async (context) => {
  const { call, page } = await startProcess(context);

  await call("/api/forecast");

  assert.match(await page(), /1 of 100 used/);
});

test("on Redis, the page shows the true count, or none during an outage", {
  skip: withoutRedis,
}, async (context) => {
  const redis = await startRedis();
  context.onTestFinished(() => redis.stop());
  const { call, page, output } = await startProcess(context, redis.url);

  // On a busy machine, a request may time out, and pass without a count.
  await eventually(async () => {
    for (let time = 0; time < 10; time += 1) await call("/api/forecast");
    assert.match(await page(), /([89]\d|100) of 100 used/);
    assert.match(output(), /Mail to ada: You have used 80 of 100/);
  });

  await redis.stop();
  const response = await call("/");
  assert.equal(response.status, 503);
  assert.doesNotMatch(await response.text(), /used/);
  await eventually(() => assert.match(output(), /TIDEGATE_STORE_(FAILED|UNAVAILABLE)/));
});
