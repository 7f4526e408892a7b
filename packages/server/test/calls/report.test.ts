// The call `report`, over HTTP and gRPC. The policies are those of packages/client: "api" is a bucket of 4, and "ai"
// has 100 tokens.

import assert from "node:assert/strict";
import { calendarWindow, createLimiter, manualClock } from "tidegate";
import { applyOwed } from "tidegate/internal/service";
import { type TestContext, test } from "vitest";
import { API, access, connect, serve } from "../../../client/test/support.ts";
import { hashToken } from "../../src/access/token.ts";
import { createGrpcClient, createHttpClient } from "../service-support.ts";

const AI = { policy: "ai", key: "ada" };

async function start(t: TestContext) {
  const resets = { permissions: ["reset"], tokenHash: [hashToken("resets")] } as const;
  const { port, url } = await serve(t, { access: { callers: { ...access.callers, resets } } });
  const root = connect(t, { url, token: "root" });

  /** Returns the detail of each rejected sum, by its index. */
  async function report(token: string, sums: object[], id: string = crypto.randomUUID()) {
    const http = createHttpClient(port, { authorization: `Bearer ${token}` });
    const { json } = await http("POST", "/v1/report", { id, sums });
    const { rejected } = json as { rejected: { index: number; detail: string }[] };
    return Object.fromEntries(rejected.map(({ index, detail }) => [index, detail]));
  }
  const used = async (request = API) => (await root.usage(request)).limits[0]!.used;
  return { root, report, used };
}

test("a report counts once, in its order, and for each unit", async (t) => {
  const { report, used } = await start(t);
  const sums = [
    { ...API, cost: 3 },
    { ...API, cost: -1 },
    { ...AI, cost: 50, costByUnit: { tokens: -20 }, ageMs: 2_000 },
  ];

  assert.deepEqual(await report("root", sums, "first"), {});
  assert.deepEqual(await report("root", sums, "first"), {});

  assert.deepEqual([await used(), await used(AI)], [2, 30]);
});

test("a caller that may only check reports no refund, no plan and no other policy", async (t) => {
  const { report, used } = await start(t);

  const rejected = await report("shop", [
    { ...API, cost: 3 },
    { ...API, cost: -1 },
    { ...API, cost: -1, id: "refund" },
    { ...API, cost: 1, costByUnit: { "": -2 } },
    { ...API, cost: 1, limits: [{ algorithm: "token-bucket", capacity: 9, refill: "1/1d" }] },
    { ...AI, cost: 1 },
    { ...API, cost: -1, reset: true },
  ]);

  const lacking = Object.values(rejected).map(
    (detail) => /"(hold|choose|check|reset)"/.exec(detail)?.[1],
  );
  assert.deepEqual(lacking, ["hold", "hold", "hold", "choose", "check", "reset"]);
  assert.deepEqual([await used(), await used(AI)], [3, 0]);
});

test("a caller that may only reset reports a reset, but no refund and no units", async (t) => {
  const { root, report, used } = await start(t);
  await root.check({ ...API, cost: 3 });

  const rejected = await report("resets", [
    { ...API, cost: -2, reset: true },
    { ...API, cost: -1 },
    { ...API, cost: -1, reset: true, id: "refund" },
    { ...API, cost: 1, reset: true },
    { ...API, cost: 1, costByUnit: { tokens: -2 }, reset: true },
  ]);

  assert.deepEqual(Object.keys(rejected), ["1", "2", "3", "4"]);
  assert.equal(await used(), 1);
});

test("an invalid sum is rejected alone, and one of a removed plan counts under its policy", async (t) => {
  const { report, used } = await start(t);

  const rejected = await report("root", [
    { policy: "removed", key: "ada", cost: 1 },
    { ...API, key: "", cost: 1 },
    { ...API, cost: 0.5 },
    { ...API, cost: 1, ageMs: -1 },
    { ...API, cost: 1, ageMs: 32 * 86_400_000 },
    { ...API, cost: 2, plan: "removed" },
  ]);

  assert.match(
    Object.values(rejected).join("\n"),
    /removed.*\n.*key.*\n.*cost.*\n.*ageMs.*\n.*ageMs/,
  );
  assert.equal(await used(), 2);
});

test("a refund with an id counts once beside the call itself", async (t) => {
  const { root, report, used } = await start(t);
  await root.check({ ...API, cost: 4 });
  await root.refund(API, { id: "order-7" });

  await report("root", [{ ...API, cost: -1, id: "order-7" }]);

  assert.equal(await used(), 3);
});

test("gRPC has the same call", async (t) => {
  const { url, service } = await serve(t);
  const grpc = createGrpcClient(service.addresses.grpc.port);
  t.onTestFinished(() => grpc.close());
  const sums = [
    { ...AI, cost: 50, cost_by_unit: { tokens: -20 }, age_ms: 2_000 },
    { ...AI, cost: -5 },
    { policy: "removed", key: "ada", cost: 1 },
  ];

  await grpc.call("Report", { id: "first", sums });
  const response = await grpc.call("Report", { id: "first", sums });

  assert.partialDeepStrictEqual(response, { rejected: [{ index: 2 }] });
  assert.equal((await connect(t, { url }).usage(AI)).limits[0]!.used, 25);
});

test("reported units reach a threshold", async () => {
  const limits = [calendarWindow({ name: "month", limit: 10, per: "month" })];
  const crossed: unknown[] = [];
  const limiter = createLimiter({
    policies: { api: { limits, thresholds: { month: ["80%"] } } },
    telemetry: { onThreshold: (crossing) => void crossed.push(crossing) },
  });

  await applyOwed(limiter, "first", [{ request: API, unitsOf: () => 9, ageMs: 0 }]);

  assert.partialDeepStrictEqual(crossed, [{ key: "ada", threshold: 0.8, used: 9 }]);
});

test("a late refund with an id lowers the month in which it was made, before that is final", async () => {
  const clock = manualClock(Date.parse("2027-01-31T23:50Z"));
  const limits = [calendarWindow({ limit: 1_000, per: "month" })];
  const limiter = createLimiter({ policies: { api: { limits } }, clock });
  await limiter.check({ ...API, cost: 100 });
  clock.advanceMs(11 * 60_000);
  await limiter.check({ ...API, cost: 50 });

  const refund = { request: API, unitsOf: () => -40, ageMs: 10 * 60_000, id: "order-7" };
  for (const batch of ["first", "second"]) await applyOwed(limiter, batch, [refund]);

  assert.partialDeepStrictEqual(await limiter.usage(API), {
    limits: [{ used: 50 }],
    closedPeriods: [{ used: 60 }],
  });
});
