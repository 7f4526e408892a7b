// Tests examples/saas, the small shop of docs/recipes/plans.md. Its free plan has 100 requests a month, and its pro
// plan 100,000 and three exports. Any other export costs a credit. A mail is sent at 80 % and at 100 % of the requests.
// Most tests run in memory, on a manual clock that starts an hour before April. The last two start it as a process.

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

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const YEAR_MS = 365 * 24 * HOUR_MS;
const LAST_HOUR_OF_MARCH = new Date("2026-03-31T23:00:00Z");

const FREE_REQUESTS = 100;
const PRO_EXPORTS = 3;
const ADAS_CREDITS = 2;

/** Returns the calls of a customer. */
function visit(url: string, token: string) {
  const call = (path: string, method = "GET") =>
    fetch(url + path, { method, headers: { authorization: `Bearer ${token}` } });

  async function countAllowed(times: number, send: () => Promise<Response>) {
    let allowed = 0;
    for (let time = 0; time < times; time += 1) {
      if ((await send()).ok) allowed += 1;
    }
    return allowed;
  }

  return {
    call,
    /** Returns the text of the usage page, without its tags. */
    page: async () => (await (await call("/")).text()).replaceAll(/<.*?>/g, ""),
    /** These two make some calls in turn, and return how many were allowed. */
    sendRequests: (times: number) => countAllowed(times, () => call("/api/forecast")),
    sendExports: (times: number) => countAllowed(times, () => call("/exports", "POST")),
  };
}

/** Starts the shop in this process, and visits it as Ada, who is on the free plan. */
async function openShop(context: TestContext) {
  const clock = manualClock(LAST_HOUR_OF_MARCH);
  const ada: Customer = { id: "ada", token: "a", plan: "free", credits: ADAS_CREDITS };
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
  return { ...saas, ...visit(url, ada.token), url, clock, ada, mails };
}

test("a month: two mails, an upgrade, and the total in the next month", async (context) => {
  const { sendRequests, page, clock, ada, mails, lastMonth } = await openShop(context);

  // The minute refills the limit on bursts, so that only the month's quota denies.
  assert.equal(await sendRequests(90), 90);
  clock.advanceMs(MINUTE_MS);
  assert.equal(await sendRequests(15), FREE_REQUESTS - 90);
  assert.deepEqual(mails, [
    "ada: You have used 80 of 100 requests.",
    "ada: You have used 100 of 100 requests.",
  ]);

  ada.plan = "pro";
  assert.equal(await sendRequests(1), 1);
  assert.match(await page(), /101 of 100,000 used in the period from March 1, 2026/);

  clock.advanceMs(HOUR_MS); // April begins.
  assert.match(await page(), /\s0 of 100,000 .*renews on May 1, 2026. Last month: 101/s);
  assert.deepEqual(Object.fromEntries(await lastMonth()), { ada: 101, grace: 0 });
});

test("a subscription begins its own period, and the page shows when requests are possible again", async (context) => {
  const { sendRequests, page, ada } = await openShop(context);
  await sendRequests(FREE_REQUESTS);
  assert.match(await page(), /possible on Wed, 01 Apr 2026 00:00:00/);

  // April has no 31st, so the period ends on its last day.
  Object.assign(ada, { plan: "pro", billingDay: 31 });
  assert.match(await page(), /100 of 100,000 .*renews on April 30/s);
});

test("exports spend the month's allowance first and credits second, also in parallel", async (context) => {
  const { sendExports, call, page, clock, ada } = await openShop(context);
  ada.plan = "pro";

  // The page shows the credits, which these exports leave alone.
  assert.equal(await sendExports(2), 2);
  assert.match(await page(), /2 left, 0 used/);

  const responses = await Promise.all(Array.from({ length: 8 }, () => call("/exports", "POST")));
  assert.equal(responses.filter(({ ok }) => ok).length, PRO_EXPORTS - 2 + ADAS_CREDITS);

  clock.advanceMs(HOUR_MS); // April begins.
  assert.equal(await sendExports(5), PRO_EXPORTS);
  assert.match(await page(), /0 left, 2 used/);
});

test("credits never refill, and a purchase adds to them", async (context) => {
  const { sendExports, call, page, clock } = await openShop(context);
  assert.equal(await sendExports(3), ADAS_CREDITS);

  clock.advanceMs(10 * YEAR_MS);
  assert.equal(await sendExports(1), 0);

  // A purchase brings 10 credits, so Ada has received 12.
  await call("/credits", "POST");
  assert.equal(await sendExports(1), 1);
  assert.match(await page(), /9 left, 3 used/);
});

test("the customer comes from the login, and from no other header", async (context) => {
  const { url } = await openShop(context);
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

test("the server starts without a Redis", { tags: "release" }, async (context) => {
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
