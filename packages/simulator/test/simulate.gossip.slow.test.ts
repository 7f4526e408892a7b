// Simulations reproduce the documented behaviour of gossip, also in a partition and with regions.
//
// A report compares the allowed units with the "ideal": what one limiter that sees every request would allow. Unless a
// test says otherwise, three nodes get 500 requests a second for 6 s. These go to five keys, each with a bucket of 50 a
// second, so the load is twice the limit.

import assert from "node:assert/strict";
import { type Limit, slidingWindow, tokenBucket } from "tidegate";
import { type ConfigurationReport, type FaultOptions, simulate } from "tidegate-simulator";
import { test } from "vitest";
import { EVERY_FAULT, limits, ratioToIdeal, scenarioOf, simulateOne } from "./standard-scenario.ts";

const GOSSIP = { limits, coordination: "gossip" } as const;

test("nodes with gossip keep the limit without a store, and their messages are counted", {
  tags: "release",
}, async () => {
  const report = await simulateOne({ GOSSIP }, { network: { duplication: 0.1 } });
  assert.ok(Math.abs(report.allowedOverIdeal! - 1) < 0.05, `${report.allowedOverIdeal}`);
  assert.deepEqual(Object.keys(report.sources), ["local"]);
  assert.equal(report.storeCalls, 0);
  assert.equal(report.latencyMs.max, 0);

  const { sent, sentBytes, arrived, arrivedBytes } = report.messages;
  assert.ok(sent > 500 && sentBytes > 10 * sent, `${sent} messages of ${sentBytes} bytes`);
  assert.ok(arrived > 1.05 * sent && arrivedBytes > 1.05 * sentBytes, "a tenth comes twice");

  const seldom = await simulateOne({ seldom: { ...GOSSIP, gossip: { interval: "1s" } } });
  assert.ok(seldom.messages.sent < sent / 5, `${seldom.messages.sent}`);
  const memory = seldom.verdicts.find(({ check }) => check === "memory");
  assert.deepEqual(memory?.held, true, memory?.detail);
});

test("gossip with every fault gives a reproducible report", { tags: "release" }, async () => {
  const faults: readonly FaultOptions[] = [
    ...EVERY_FAULT,
    { fault: "partition", at: "5s", for: "500ms", sides: [[1], [2, 3]], lost: "forward" },
  ];
  const network = { loss: 0.05, duplication: 0.05, reordering: 0.1 };
  const reportOf = async () => {
    return JSON.stringify(await simulate(scenarioOf({ GOSSIP }, { faults, network })));
  };
  assert.equal(await reportOf(), await reportOf());
});

test("each side of a partition has the limit or its share of it", { tags: "long" }, async () => {
  const partition = [{ fault: "partition", at: "3s", for: "10s", sides: [[1], [2, 3]] }] as const;
  const longer = {
    faults: partition,
    duration: "20s",
    traffic: [{ rate: 1_600, keys: { count: 16 } }],
  } as const;

  const full = await simulateOne({ full: GOSSIP }, longer);
  const share = await simulateOne({ share: { ...GOSSIP, partition: "share" } }, longer);

  const ratioDuringPartition = (report: ConfigurationReport) => ratioToIdeal(report, [7, 13]);
  // The isolated node gets fewer requests than the whole limit.
  assert.ok(ratioDuringPartition(full) > 1.4, `full: ${ratioDuringPartition(full)}`);
  assert.ok(
    ratioDuringPartition(share) > 0.95 && ratioDuringPartition(share) < 1.02,
    `share: ${ratioDuringPartition(share)}`,
  );
  for (const { name, verdicts } of [full, share]) {
    assert.deepEqual(
      verdicts.map(({ check }) => check),
      ["bound", "denials", "convergence", "answers"],
    );
    assert.ok(
      verdicts.every(({ held }) => held),
      `${name}: ${JSON.stringify(verdicts)}`,
    );
  }
});

test("convergence is checked only for limits that guarantee it", {
  tags: "release",
}, async () => {
  const cut = [{ fault: "partition", at: "1s", for: "1s", sides: [[1], [2, 3]] }] as const;
  const checksConvergence = async (limit: Limit, interval = "100ms") => {
    const gossip = { limits: [limit], coordination: "gossip", gossip: { interval } } as const;
    const load = { duration: "20s", traffic: [{ rate: 2_000, keys: ["a"] }] } as const;
    const { verdicts } = await simulateOne({ gossip }, { ...load, faults: cut });
    return verdicts.some(({ check }) => check === "convergence");
  };

  const bucket = tokenBucket({ capacity: 900, refill: "900/s" });
  assert.equal(await checksConvergence(bucket), true);
  assert.equal(await checksConvergence(bucket, "1100ms"), false, "it fills within an interval");

  // The check needs a capacity of at least 10 units for each of the three nodes.
  const bucketOf = (capacity: number) => tokenBucket({ capacity, refill: "900/s" });
  assert.equal(await checksConvergence(bucketOf(3 * 10), "20ms"), true);
  assert.equal(await checksConvergence(bucketOf(3 * 10 - 1), "20ms"), false);
  assert.equal(await checksConvergence(slidingWindow({ limit: 500, window: "1s" })), false);
});

test("a limit split by weights is kept in each region, with gossip or with a store in each", {
  tags: "release",
}, async () => {
  const weights = { limits, regions: { eu: 4, us: 1 } };
  const cut = [{ fault: "partition", at: "1s", for: "4s", sides: ["eu", "us"] }] as const;
  const { configurations } = await simulate(
    scenarioOf(
      {
        gossip: { ...weights, coordination: "gossip" },
        central: { ...weights, coordination: "central" },
        hybrid: { ...weights, coordination: "hybrid" },
      },
      {
        faults: cut,
        nodes: { regions: { eu: 2, us: 2 } },
        traffic: [{ rate: 1_000, keys: { count: 5 } }],
      },
    ),
  );

  for (const report of configurations) {
    const { name, allowedOverIdeal, sources, verdicts } = report;
    assert.ok(allowedOverIdeal! > 0.8, `${name}: ${allowedOverIdeal}`);
    assert.ok(allowedOverIdeal! < 1.05, `${name}: ${allowedOverIdeal}`);
    assert.equal(sources["fail-open"], undefined, `${name} is not cut off from its own store`);
    assert.ok(
      verdicts.every(({ held }) => held),
      `${name}: ${JSON.stringify(verdicts)}`,
    );
  }
});
