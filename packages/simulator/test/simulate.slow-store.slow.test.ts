// A store answers every call, but after the timeout. Each node then decides alone, and goes by the late answers.

import assert from "node:assert/strict";
import { calendarWindow, type Limit, slidingWindow, tokenBucket } from "tidegate";
import { type Scenario, simulate } from "tidegate-simulator";
import { describe, test } from "vitest";

const bucket = tokenBucket({ capacity: 10, refill: "10/s" });
const window = slidingWindow({ limit: 10, window: "1s" });
/** Each allows 10 requests a second. */
const LIMITS: Record<string, Limit[]> = {
  "a bucket": [bucket],
  "a sliding window": [window],
  "a bucket beside a quota": [bucket, calendarWindow({ limit: 1_000_000, per: "month" })],
};

describe.for(["central", "hybrid"] as const)("under %s", (coordination) => {
  async function findRatioToIdeal(limits: Limit[], count: number, traffic: Scenario["traffic"]) {
    const { configurations } = await simulate({
      name: "a distant store",
      duration: "20s",
      nodes: { count },
      network: { latencyMs: 60 },
      traffic,
      configurations: { slow: { coordination, limits, timeout: 50, onStoreFailure: "local" } },
    });
    const { allowedUnits, idealUnits } = configurations[0]!;
    return allowedUnits / idealUnits;
  }

  describe.for(Object.entries(LIMITS))("%s", ([, limits]) => {
    test.for([3, 12])("limits a flood on %i nodes", async (count) => {
      const ratio = await findRatioToIdeal(limits, count, [{ rate: 100, keys: ["a"] }]);
      assert.ok(ratio > 0.8 && ratio < 1.25, `the nodes allow ${ratio} times the ideal`);
    });

    test.for([1, 12])("serves a caller within its limit on %i nodes", async (count) => {
      const steady = { rate: 8, keys: ["a"], arrivals: "constant" } as const;
      assert.equal(await findRatioToIdeal(limits, count, [steady]), 1);
    });
  });
});
