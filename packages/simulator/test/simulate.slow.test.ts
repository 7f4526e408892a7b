// Simulations reproduce the documented behaviour of each coordination, and the same seed gives the same result.
//
// A simulation sends the same requests to each "configuration" of a policy, in virtual time. Its report compares the
// allowed units with the "ideal": what one limiter that sees every request would allow. Unless a test says otherwise,
// three nodes get 500 requests a second for 6 s. These go to five keys, each with a bucket of 50 a second, so the load
// is twice the limit.

import assert from "node:assert/strict";
import { slidingLog } from "tidegate";
import { simulate } from "tidegate-simulator";
import { test } from "vitest";
import {
  EVERY_FAULT,
  limits,
  scenarioOf,
  simulateOne,
  sum,
  unitsBetween,
} from "./standard-scenario.ts";

// Reproducibility

test("the same seed gives the same report to the byte, and another seed a different one", {
  tags: "release",
}, async () => {
  const configurations = {
    central: { limits, onStoreFailure: "local" },
    hybrid: { limits, coordination: "hybrid", maxOvershoot: 0.1 },
    local: { limits, coordination: "local" },
  } as const;
  const reportOf = async (seed: number) => {
    return JSON.stringify(
      await simulate(scenarioOf(configurations, { faults: EVERY_FAULT, seed })),
    );
  };

  const first = await reportOf(7);
  assert.equal(await reportOf(7), first);
  assert.notEqual(await reportOf(8), first);
});

test("all configurations receive the same requests", async () => {
  const { configurations } = await simulate(
    scenarioOf(
      { central: { limits }, hybrid: { limits, coordination: "hybrid" } },
      { faults: EVERY_FAULT },
    ),
  );

  const [central, hybrid] = configurations;
  assert.deepEqual(central!.timeline.units, hybrid!.timeline.units);
  assert.deepEqual(central!.timeline.idealUnits, hybrid!.timeline.idealUnits);
  assert.equal(central!.requests, sum(central!.timeline.units));
});

// Coordinations without faults

test("a single node in memory matches the ideal", async () => {
  const local = await simulateOne(
    { local: { limits, coordination: "local" } },
    {
      nodes: { count: 1 },
    },
  );

  assert.equal(local.allowedUnits, local.idealUnits);
  assert.deepEqual(local.timeline.allowedUnits, local.timeline.idealUnits);
  assert.equal(local.worstSecond.over, 0);
  assert.equal(local.deniedEarlyUnits, 0);
  assert.equal(local.storeCalls, 0);
  assert.equal(local.latencyMs.max, 0);
  assert.ok(local.idealUnits < local.units, "it is over its limits");
});

test("three nodes in memory allow up to three times the limit, central the limit, hybrid a little more", async () => {
  const { configurations } = await simulate(
    scenarioOf({
      local: { limits, coordination: "local" },
      central: { limits },
      hybrid: { limits, coordination: "hybrid" },
    }),
  );

  const [local, central, hybrid] = configurations;
  assert.ok(local!.allowedOverIdeal! > 1.4, `local: ${local!.allowedOverIdeal}`);
  assert.ok(Math.abs(central!.allowedOverIdeal! - 1) < 0.01, `${central!.allowedOverIdeal}`);
  const ofHybrid = hybrid!.allowedOverIdeal!;
  assert.ok(ofHybrid >= 1 && ofHybrid <= 1.25, `hybrid: ${ofHybrid}`);

  assert.deepEqual(Object.keys(local!.sources), ["local"]);
  assert.deepEqual(Object.keys(central!.sources), ["cache", "store"]);
  assert.deepEqual(Object.keys(hybrid!.sources), ["cache", "credit", "store"]);
  assert.ok(hybrid!.storeCalls < central!.storeCalls);
});

test("the latency of a decision is the network's round trip", async () => {
  const { latencyMs } = await simulateOne(
    { central: { limits } },
    {
      network: { latencyMs: 2, jitterMs: 0 },
      traffic: [{ rate: 50, keys: { count: 5 } }],
    },
  );

  // 2 ms each way. Quantiles come from a histogram, which is exact within 1 %.
  assert.ok(Math.abs(latencyMs.p50 - 4) < 0.05, `${latencyMs.p50} ms`);
  assert.equal(latencyMs.max, 4);
});

// Shapes of traffic

test("bursts arrive at once and repeat, and streams start and end", async () => {
  const report = await simulateOne(
    { central: { limits: [slidingLog({ limit: 30, window: "1s" })] } },
    {
      traffic: [
        {
          name: "bursts",
          burst: { every: "2s", requests: 40 },
          keys: ["a"],
          spread: "round-robin",
        },
        { name: "late", rate: 10, arrivals: "constant", from: "5s", keys: ["b"] },
      ],
    },
  );

  // Three bursts of 40 requests fit into the 6 s, and the log allows 30 of each.
  const [bursts, late] = report.traffic;
  assert.deepEqual(bursts, {
    name: "bursts",
    units: 120,
    allowedUnits: 90,
    idealUnits: 90,
  });
  assert.partialDeepStrictEqual(late, { units: 9, allowedUnits: 9 });
  assert.equal(unitsBetween(report, "units", [1, 2]), 0);
});

test("requests are replayed in order of time, with their costs, up to the end", async () => {
  const requests = [
    { atMs: 4_500, key: "b", cost: 20 },
    { atMs: 0, key: "a" },
    { atMs: 1_500, key: "b", cost: 40 },
    { atMs: 11_000, key: "a" },
  ];
  const traffic = [{ requests, from: "1s", spread: "by-key" }] as const;
  const replayed = await simulateOne({ central: { limits } }, { traffic });

  // The request at 11 s lies beyond the end. The others cost 1 + 40 + 20.
  assert.partialDeepStrictEqual(replayed, { requests: 3, units: 61, allowedUnits: 61 });
  assert.equal(
    unitsBetween(replayed, "units", [1, 2]),
    1,
    "the times of the requests count from the start of the stream",
  );
  assert.equal(unitsBetween(replayed, "units", [2, 3]), 40);
  assert.equal(unitsBetween(replayed, "units", [5, 6]), 20);
});
