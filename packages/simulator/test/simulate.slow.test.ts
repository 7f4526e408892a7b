// Simulations reproduce the documented behaviour of each coordination, and the same seed gives the same result.
//
// A simulation sends the same requests to each "configuration" of a policy, in virtual time. Its report compares the
// allowed units with the "ideal": what one limiter that sees every request would allow. Unless a test says otherwise,
// three nodes get 500 requests a second for 6 s. These go to five keys, each with a bucket of 50 a second, so the load
// is twice the limit.

import assert from "node:assert/strict";
import { fixedWindow, type Limit, slidingLog, slidingWindow, tokenBucket } from "tidegate";
import {
  type ConfigurationReport,
  type FaultOptions,
  type Scenario,
  simulate,
} from "tidegate-simulator";
import { test } from "vitest";

const limits = [tokenBucket({ capacity: 50, refill: "50/s" })];

/** Three nodes with five keys, at twice the rate that their limits allow. */
function scenarioOf(
  configurations: Scenario["configurations"],
  faults: readonly FaultOptions[] = [],
  others: Partial<Scenario> = {},
): Scenario {
  return {
    name: "test",
    duration: "6s",
    nodes: { count: 3 },
    traffic: [{ rate: 500, keys: { count: 5 } }],
    configurations,
    faults,
    ...others,
  };
}

/** Simulates a scenario with only one configuration, and returns the report of that. */
async function simulateOne(...args: Parameters<typeof scenarioOf>): Promise<ConfigurationReport> {
  const { configurations } = await simulate(scenarioOf(...args));
  assert.equal(configurations.length, 1);
  return configurations[0]!;
}

const sum = (numbers: readonly number[]) => numbers.reduce((total, number) => total + number, 0);

/** Sums one series of a report's timeline, from one second of the simulation to another. */
function unitsBetween(
  { timeline }: ConfigurationReport,
  what: "allowedUnits" | "idealUnits" | "units",
  [from, until]: readonly [number, number],
): number {
  const { intervalMs } = timeline;
  return sum(timeline[what].slice((from * 1_000) / intervalMs, (until * 1_000) / intervalMs));
}

/** The allowed units between two seconds, divided by those of the ideal. */
function ratioToIdeal(report: ConfigurationReport, seconds: readonly [number, number]): number {
  return (
    unitsBetween(report, "allowedUnits", seconds) / unitsBetween(report, "idealUnits", seconds)
  );
}

const EVERY_FAULT: readonly FaultOptions[] = [
  { fault: "store-hangs", at: "500ms", for: "300ms" },
  { fault: "store-freezes", at: "1s", for: "300ms" },
  { fault: "store-refuses", at: "1500ms", for: "300ms", forgets: true },
  { fault: "network", at: "2s", for: "1s", latencyMs: 3, jitterMs: 2, loss: 0.02 },
  { fault: "crash", at: "3s", for: "300ms", nodes: [1] },
  { fault: "pause", at: "3500ms", for: "300ms", nodes: [2] },
  { fault: "clock-step", at: "4s", nodes: [3], stepMs: -5_000 },
  { fault: "restart", at: "4100ms", nodes: [1] },
  { fault: "reload", at: "4200ms" },
  { fault: "partition", at: "4500ms", for: "500ms", nodes: [1, 2], lost: "answers" },
];

// Reproducibility

test("the same seed gives the same report to the byte, and another seed a different one", {
  tags: "long",
}, async () => {
  const configurations = {
    central: { limits, onStoreFailure: "local" },
    hybrid: { limits, coordination: "hybrid", maxOvershoot: 0.1 },
    local: { limits, coordination: "local" },
  } as const;
  const reportOf = async (seed: number) => {
    return JSON.stringify(await simulate(scenarioOf(configurations, EVERY_FAULT, { seed })));
  };

  const first = await reportOf(7);
  assert.equal(await reportOf(7), first);
  assert.notEqual(await reportOf(8), first);
});

test("all configurations receive the same requests", async () => {
  const { configurations } = await simulate(
    scenarioOf({ central: { limits }, hybrid: { limits, coordination: "hybrid" } }, EVERY_FAULT),
  );

  const [central, hybrid] = configurations;
  assert.deepEqual(central!.timeline.units, hybrid!.timeline.units);
  assert.deepEqual(central!.timeline.idealUnits, hybrid!.timeline.idealUnits);
  assert.equal(central!.requests, sum(central!.timeline.units));
});

// Coordinations without faults

test("a single node in memory matches the ideal", async () => {
  const local = await simulateOne({ local: { limits, coordination: "local" } }, [], {
    nodes: { count: 1 },
  });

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
  const { latencyMs } = await simulateOne({ central: { limits } }, [], {
    network: { latencyMs: 2, jitterMs: 0 },
    traffic: [{ rate: 50, keys: { count: 5 } }],
  });

  // 2 ms each way. Quantiles come from a histogram, which is exact within 1 %.
  assert.ok(Math.abs(latencyMs.p50 - 4) < 0.05, `${latencyMs.p50} ms`);
  assert.equal(latencyMs.max, 4);
});

// Faults of the store, the nodes and the network

for (const fault of ["store-refuses", "store-hangs", "store-freezes"] as const) {
  test(`${fault}: the failure policy answers, and the store after its return`, async () => {
    const faults = [{ fault, at: "2s", for: "2s" }] as const;
    const open = await simulateOne({ open: { limits } }, faults, { duration: "9s" });
    assert.equal(open.unansweredRequests, 0);
    // The outage meets 1,000 requests. Allowing them all comes to about twice the ideal.
    assert.ok(open.sources["fail-open"]! > 500);
    assert.ok([2, 3].includes(open.worstSecond.second), `second ${open.worstSecond.second}`);
    assert.ok(
      unitsBetween(open, "allowedUnits", [2.5, 4]) >
        1.6 * unitsBetween(open, "idealUnits", [2.5, 4]),
    );
    const ratioAfterOutage = ratioToIdeal(open, [7, 9]);
    assert.ok(
      Math.abs(ratioAfterOutage - 1) < 0.02,
      `after it, ${ratioAfterOutage} of the ideal is allowed`,
    );

    const closed = await simulateOne({ closed: { limits, onStoreFailure: "deny" } }, faults);
    assert.equal(unitsBetween(closed, "allowedUnits", [2.5, 4]), 0);
    assert.ok(closed.sources["fail-closed"]! > 0);
    assert.ok(closed.deniedEarlyUnits > 200, "what the ideal allowed meanwhile is missed");
  });
}

test("a store that loses its data allows its capacity again", async () => {
  const window = [fixedWindow({ limit: 20, window: "1h" })];
  const faults = [{ fault: "store-refuses", at: "2s", for: "1s" }] as const;
  const policy = { limits: window, onStoreFailure: "deny" } as const;

  const kept = await simulateOne({ kept: policy }, faults);
  const forgot = await simulateOne({ forgot: policy }, [{ ...faults[0], forgets: true }]);

  // Five keys get 20 units each, and 20 more from a store that has forgotten them.
  assert.equal(kept.allowedUnits, 100);
  assert.equal(forgot.allowedUnits, 200);
});

test("a node that crashes loses its requests, and later ones go to other nodes", async () => {
  const report = await simulateOne({ central: { limits } }, [
    { fault: "crash", at: "2s", for: "2s", nodes: [1, 2] },
  ]);
  assert.ok(report.lostRequests < 10, "no more than are on their way");
  const answered = sum(Object.values(report.sources));
  assert.equal(answered + report.lostRequests, report.requests);

  const allCrashed = await simulateOne({ central: { limits } }, [
    { fault: "crash", at: "2s", for: "2s" },
  ]);
  assert.ok(allCrashed.lostRequests > 900, "with no node up all are lost");
});

test("a paused node answers when it resumes", async () => {
  const pause = [{ fault: "pause", at: "2s", for: "1s", nodes: [1] }] as const;
  const { latencyMs, unansweredRequests } = await simulateOne(
    { local: { limits, coordination: "local" } },
    pause,
  );

  assert.ok(latencyMs.max > 900 && latencyMs.max <= 1_000, `${latencyMs.max} ms`);
  assert.equal(unansweredRequests, 0);
});

test("a partitioned node uses its failure policy, and the others the store", async () => {
  for (const lost of ["both", "questions", "answers"] as const) {
    const report = await simulateOne({ central: { limits } }, [
      { fault: "partition", at: "1s", for: "4s", nodes: [1], lost },
    ]);
    // The 4 s of the partition meet 2,000 requests, and a third of them reach the isolated node.
    const open = report.sources["fail-open"]!;
    assert.ok(open > 500 && open < 800, `${lost}: a third of 2,000, ${open}`);
  }
});

test("nodes that are partitioned from the store use their failure policy, and the report lists the sides", async () => {
  const cut = { fault: "partition", at: "1s", for: "4s", sides: [[1, 2], [3]], store: 1 } as const;
  const { faults, configurations } = await simulate(scenarioOf({ central: { limits } }, [cut]));

  const open = configurations[0]!.sources["fail-open"]!;
  assert.ok(open > 500 && open < 800, `a third of 2,000, ${open}`);
  const when = { fromMs: 1_000, untilMs: 5_000 };
  const placed = { nodes: [1, 2, 3], sides: [[1, 2], [3]], storeSide: 1 };
  assert.deepEqual(faults, [{ fault: "partition", ...when, ...placed, lost: "both" }]);
});

test("nodes in another region have a longer latency to the store", async () => {
  const { latencyMs } = await simulateOne({ central: { limits, timeout: "500ms" } }, [], {
    nodes: { regions: { eu: 2, us: 2 } },
    network: { latencyMs: 1, jitterMs: 0, betweenRegions: { latencyMs: 50, jitterMs: 0 } },
    traffic: [{ rate: 50, keys: { count: 5 }, spread: "round-robin" }],
  });

  // The store is in the first region: 1 ms each way from there, and 50 ms from the other.
  assert.ok(Math.abs(latencyMs.p50 - 2) < 0.1, `${latencyMs.p50} ms`);
  assert.equal(latencyMs.max, 100);
});

test("a clock that is set forward starts a window in memory, but fills no bucket", async () => {
  const step = [{ fault: "clock-step", at: "3s", stepMs: 3_600_000 }] as const;
  const singleNode = { nodes: { count: 1 } };

  // Five keys get 10 units each, and 10 more if the step renews their limit.
  for (const { limit, units } of [
    { limit: tokenBucket({ capacity: 10, refill: "10/h" }), units: 50 },
    { limit: fixedWindow({ limit: 10, window: "1h" }), units: 100 },
  ]) {
    const local = { limits: [limit], coordination: "local" } as const;
    assert.equal((await simulateOne({ local }, [], singleNode)).allowedUnits, 50);
    assert.equal((await simulateOne({ local }, step, singleNode)).allowedUnits, units);
    assert.equal(
      (await simulateOne({ central: { limits: [limit] } }, step, singleNode)).allowedUnits,
      50,
    );
  }
});

// Shapes of traffic

test("bursts arrive at once and repeat, and streams start and end", async () => {
  const report = await simulateOne(
    { central: { limits: [slidingLog({ limit: 30, window: "1s" })] } },
    [],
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
  const replayed = await simulateOne({ central: { limits } }, [], { traffic });

  // The request at 11 s lies beyond the end. The others cost 1 + 40 + 20.
  assert.partialDeepStrictEqual(replayed, { requests: 3, units: 61, allowedUnits: 61 });
  assert.equal(unitsBetween(replayed, "units", [1, 2]), 1, "it begins with the stream");
  assert.equal(unitsBetween(replayed, "units", [2, 3]), 40);
  assert.equal(unitsBetween(replayed, "units", [5, 6]), 20);
});

// Gossip and regions

const GOSSIP = { limits, coordination: "gossip" } as const;

test("nodes with gossip keep the limit without a store, and their messages are counted", {
  tags: "long",
}, async () => {
  const report = await simulateOne({ GOSSIP }, [], { network: { duplication: 0.1 } });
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

test("gossip with every fault gives a reproducible report", { tags: "long" }, async () => {
  const faults: readonly FaultOptions[] = [
    ...EVERY_FAULT,
    { fault: "partition", at: "5s", for: "500ms", sides: [[1], [2, 3]], lost: "forward" },
  ];
  const network = { loss: 0.05, duplication: 0.05, reordering: 0.1 };
  const reportOf = async () => {
    return JSON.stringify(await simulate(scenarioOf({ GOSSIP }, faults, { network })));
  };
  assert.equal(await reportOf(), await reportOf());
});

test("each side of a partition has the limit or its share of it", { tags: "long" }, async () => {
  const partition = [{ fault: "partition", at: "3s", for: "10s", sides: [[1], [2, 3]] }] as const;
  const longer = {
    duration: "20s",
    traffic: [{ rate: 1_600, keys: { count: 16 } }],
  } as const;

  const full = await simulateOne({ full: GOSSIP }, partition, longer);
  const share = await simulateOne({ share: { ...GOSSIP, partition: "share" } }, partition, longer);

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
    const { verdicts } = await simulateOne({ gossip }, cut, load);
    return verdicts.some(({ check }) => check === "convergence");
  };

  const bucket = tokenBucket({ capacity: 900, refill: "900/s" });
  assert.equal(await checksConvergence(bucket), true);
  assert.equal(await checksConvergence(bucket, "1100ms"), false, "it fills within an interval");

  const bucketOf = (capacity: number) => tokenBucket({ capacity, refill: "900/s" });
  assert.equal(await checksConvergence(bucketOf(30), "20ms"), true);
  assert.equal(
    await checksConvergence(bucketOf(29), "20ms"),
    false,
    "it is a few units for each node",
  );
  assert.equal(await checksConvergence(slidingWindow({ limit: 500, window: "1s" })), false);
});

test("a limit split by weights is kept in each region, with gossip or with a store in each", {
  tags: "long",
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
      cut,
      { nodes: { regions: { eu: 2, us: 2 } }, traffic: [{ rate: 1_000, keys: { count: 5 } }] },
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
