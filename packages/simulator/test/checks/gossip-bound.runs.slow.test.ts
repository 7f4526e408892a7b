// Simulated gossip must keep the bound of docs/reference/bounds.md under floods, partitions and steps of the clock.
// A run ends with a verdict of each check, of which the first is on the bound. A verdict also lists the `excesses` over
// the limit that the bound excuses. The "ideal" is one exact limiter that gets all requests.
// @module-tag release

import assert from "node:assert/strict";
import { fixedWindow, type Limit, slidingWindow, tokenBucket } from "tidegate";
import { type ConfigurationOptions, type Scenario, simulate } from "tidegate-simulator";
import { test } from "vitest";

const WINDOW = fixedWindow({ limit: 30, window: "1s" });
const BUCKET = tokenBucket({ capacity: 30, refill: "30/s" });
const SLIDING = slidingWindow({ limit: 30, window: "1s" });

interface Run {
  readonly limit: Limit;
  readonly nodes: number;
  readonly traffic: Scenario["traffic"];
  readonly options?: Partial<ConfigurationOptions>;
}

function scenarioOf({ limit, nodes, traffic, options }: Run): Scenario {
  const gossip = { limits: [limit], coordination: "gossip" as const, ...options };
  return {
    name: "gossip",
    duration: "2s",
    nodes: { count: nodes },
    traffic,
    configurations: { gossip },
  };
}

test("gossip at an interval of one second is back at the ideal 70 s after a partition", async () => {
  const limit = tokenBucket({ capacity: 100, refill: "100/s" });
  const report = await simulate({
    ...scenarioOf({
      limit,
      nodes: 5,
      traffic: [{ rate: 1_200, keys: { count: 4 } }],
      options: { gossip: { interval: "1s" } },
    }),
    duration: "100s",
    faults: [
      {
        fault: "partition",
        at: "5s",
        for: "15s",
        sides: [
          [1, 2],
          [3, 4, 5],
        ],
      },
    ],
  });

  const { verdicts } = report.configurations[0]!;
  for (const { held, detail } of verdicts) assert.ok(held, detail);
  assert.match(verdicts.find(({ check }) => check === "convergence")!.detail, /from 90 s to 100 s/);
});

test("a burst on a new key exceeds the bucket by less than a fifth, and the verdict has the excess", async () => {
  const capacity = 100;
  const limit = tokenBucket({ capacity, refill: "1/h" });

  // About 300 requests in 330 ms.
  for (const seed of [1, 2, 3]) {
    const scenario = scenarioOf({
      limit,
      nodes: 3,
      traffic: [{ rate: 909, keys: ["k"], until: 330 }],
    });
    const { verdicts, allowedUnits } = (await simulate({ ...scenario, seed })).configurations[0]!;

    const { held, excesses } = verdicts[0]!;
    assert.ok(held && allowedUnits < 1.2 * capacity, `${allowedUnits} units`);
    assert.equal(Math.round(excesses![0]!.units), Math.max(allowedUnits - capacity, 0));
  }
});

for (const { capacity, cost } of [
  { capacity: 4, cost: 1 },
  { capacity: 20, cost: 5 },
]) {
  test(`rounding does not drift beyond the bound in a lasting flood: cost ${cost} of ${capacity}`, async () => {
    const limit = tokenBucket({ capacity, refill: `${2 * capacity}/s` });
    const scenario = scenarioOf({ limit, nodes: 2, traffic: [{ rate: 100, keys: ["k"], cost }] });
    const [report] = (await simulate({ ...scenario, duration: "5m" })).configurations;

    for (const { held, detail } of report!.verdicts) assert.ok(held, detail);
    assert.ok(report!.allowedOverIdeal! > 0.97, `${report!.allowedOverIdeal}`);
  });
}

for (const limit of [BUCKET, WINDOW, SLIDING]) {
  test(`a flood on a key that all nodes serve stays within the bound: ${limit.algorithm}`, async () => {
    const flood = { rate: 5_000, keys: ["k"], from: 1_200, until: 1_500 };
    const report = await simulate(
      scenarioOf({ limit, nodes: 5, traffic: [{ rate: 20, keys: ["k"] }, flood] }),
    );

    const { held, detail } = report.configurations[0]!.verdicts[0]!;
    assert.ok(held, detail);
  });
}

test("a clock that is set slightly ahead may refill a bucket", async () => {
  const scenario = scenarioOf({ limit: BUCKET, nodes: 1, traffic: [{ rate: 500, keys: ["k"] }] });
  const faults = [{ fault: "clock-step" as const, at: "1s", nodes: [1], stepMs: 20 }];

  const report = await simulate({ ...scenario, faults });

  const { held, excesses } = report.configurations[0]!.verdicts[0]!;
  assert.ok(held && excesses![0]!.units > 0.1, JSON.stringify(excesses));
});
