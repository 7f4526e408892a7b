// The units that a client serves without the service. clients/cases.yaml has the rules of all clients; these are the
// bounds, and the late answers that only this client reads.

import assert from "node:assert/strict";
import { calendarWindow, manualClock, type Warning } from "tidegate";
import { eventually } from "tidegate-test-support/eventually";
import { type TestContext, test, vi } from "vitest";
import { amountIn, amountsOf } from "../../src/backlog/amounts.ts";
import { Backlog } from "../../src/backlog/backlog.ts";
import { Reporter } from "../../src/backlog/reporter.ts";
import type { ClientOptions } from "../../src/index.ts";
import { type Endpoint, NotExecutedError } from "../../src/network/endpoint.ts";
import { API, connect, serve } from "../support.ts";

const policies = { api: { limits: [calendarWindow({ limit: 1_000, per: "month" })] } };
const REFUSED = Object.assign(new Error("refused"), { code: "ECONNREFUSED" });

/** Starts a client whose network can refuse its calls, or hold back their answers until `network.late` resolves. */
async function start(t: TestContext, options: Partial<ClientOptions> = {}) {
  const { url } = await serve(t, { policies });
  const network = { isRefusing: false, late: undefined as Promise<void> | undefined };
  const warnings: Warning[] = [];
  const sentBodies: string[] = [];
  const client = connect(t, {
    url,
    telemetry: { onWarning: (warning) => void warnings.push(warning) },
    async fetch(to, init) {
      if (network.isRefusing) throw REFUSED;
      sentBodies.push(String(init?.body));
      const response = await fetch(to, { ...init, signal: null });
      await network.late;
      return response;
    },
    ...options,
  });
  await client.ping();

  const other = connect(t, { url });
  const used = async () => (await other.usage(API)).limits[0]!.used;
  const expectUsed = (units: number) => eventually(async () => assert.equal(await used(), units));
  return { client, other, network, warnings, sentBodies, used, expectUsed };
}

test.for([
  ["a charge for a denied check is refunded", "deny", 20, 20],
  ["a charge for an allowed check is not repeated", "local", 20, 220],
  ["a denial of an allowed check is made up for", "local", 900, 1_100],
] as const)("after a late answer, %s", async ([, onServiceFailure, before, expected], t) => {
  const { client, other, network, expectUsed } = await start(t, {
    onServiceFailure,
    timeout: "50ms",
  });
  await other.check({ ...API, cost: before });
  const late = Promise.withResolvers<void>();
  network.late = late.promise;

  const { allowed } = await client.check({ ...API, cost: 200 });
  late.resolve();
  await client.close();

  assert.equal(allowed, onServiceFailure === "local");
  await expectUsed(expected);
});

test("the refund of a late charge has the time of its check", async (t) => {
  const options = { onServiceFailure: "deny", timeout: "50ms" } as const;
  const { client, network, sentBodies } = await start(t, options);
  const late = Promise.withResolvers<void>();
  network.late = late.promise;

  await client.check(API);
  late.resolve();
  await client.close();

  const ageMs = Number(/"ageMs":(\d+)/.exec(sentBodies.join())?.[1]);
  assert.ok(ageMs >= 45, `it is ${ageMs} ms old`);
});

test("a reservation that expires in an outage is owed, and then its difference", async (t) => {
  const { client, network, expectUsed } = await start(t);
  network.isRefusing = true;
  const reservation = await client.reserve({ ...API, cost: 200 }, { ttl: "10ms" });
  network.isRefusing = false;
  await expectUsed(200);

  assert.equal((await client.settle(reservation, 900)).settled, true);

  await expectUsed(900);
});

test("checkEach owes each allowed request", async (t) => {
  const { client, network, expectUsed } = await start(t);
  network.isRefusing = true;
  await client.checkEach([600, 500, 30].map((cost) => ({ ...API, cost })));
  network.isRefusing = false;

  await expectUsed(630);
});

test("a client that closes in an outage warns of its units", async (t) => {
  const { client, network, warnings } = await start(t);
  network.isRefusing = true;
  await client.check(API);

  await client.close();

  assert.partialDeepStrictEqual(warnings, [{ code: "TIDEGATE_UNITS_LOST" }]);
});

test.for([
  ["was refused is sent again", new NotExecutedError(), 1],
  ["may have been counted is dropped", new Error("reset"), 0],
] as const)("after an hour, a report that %s", async ([, failure, expectedPosts]) => {
  const clock = manualClock();
  const post = vi.fn().mockRejectedValueOnce(failure);
  post.mockResolvedValue({ answers: [{ result: { rejected: [] } }] });
  const endpoints = [{ post, circuit: { isOpen: false } } as unknown as Endpoint];
  const timer = { after: () => () => {} };
  const reporter = new Reporter({ backlog: new Backlog(clock), endpoints, timer, warn() {} });
  reporter.owe({ request: API, amounts: amountsOf({}) });
  assert.equal(await reporter.send(), false);

  clock.advanceMs(3_600_000);

  assert.equal(await reporter.send(), true);
  assert.equal(post.mock.calls.length - 1, expectedPosts);
});

test("the costs of one key in one second add up in each unit", () => {
  const backlog = new Backlog(manualClock());
  for (const cost of [{ tokens: 5, images: 1 }, { tokens: 7 }, 2]) {
    backlog.add({ request: API, amounts: amountsOf({ cost }) });
  }

  const totals = backlog.nextReport()!.sums.map(({ amounts }) => ({
    calls: amountIn(amounts),
    tokens: amountIn(amounts, "tokens"),
    images: amountIn(amounts, "images"),
  }));

  assert.deepEqual(totals, [{ calls: 1 + 1 + 2, tokens: 5 + 7 + 2, images: 1 + 2 }]);
});

test("a full backlog merges its sums within their months, and loses no unit", () => {
  const backlog = new Backlog(manualClock());
  const request = { key: "k".repeat(60_000) };
  const monthEndMs = Date.UTC(2027, 1);
  for (let second = -200; second < 200; second += 1) {
    assert.ok(
      backlog.add({ request, amounts: amountsOf({}), servedAtMs: monthEndMs + 1_000 * second }),
    );
  }

  const sums = [];
  for (let report = backlog.nextReport(); report; report = backlog.nextReport()) {
    sums.push(...report.sums);
    backlog.remove(report);
  }
  assert.deepEqual(
    sums.map(({ amounts }) => amounts.cost),
    [20, 60, 60, 60, 60, 60, 60, 20],
  );
  assert.equal(sums[4]!.servedAtMs, monthEndMs);
});
