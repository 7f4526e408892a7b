// With Envoy's quota protocol, the Envoys decide by themselves. They report their usage to the nodes, which assign each
// a part of the limit. Here five simulated Envoys on three nodes share a limit of 200 a second, for a minute. Unless a
// test says otherwise, one key asks for 300 a second.

import assert from "node:assert/strict";
import { fixedWindow, tokenBucket } from "tidegate";
import { type FaultOptions, type Scenario, simulate, validateScenario } from "tidegate-simulator";
import { isFullSize } from "tidegate-test-support/size";
import { test } from "vitest";

const limits = [tokenBucket({ capacity: 200, refill: "200/s" })];
const BASE_SCENARIO = {
  name: "quota",
  duration: "60s",
  nodes: { count: 3 },
  traffic: [{ rate: 300, keys: ["a"] }],
};
const FAULT_TIME = { at: "17s", for: "20s" };

/** Faults, with the least and the most that pass in each five seconds from second 15 on, as multiples of the limit. */
const FAULTS: readonly { fault: FaultOptions; min: number; max: number }[] = [
  { fault: { fault: "crash", nodes: [1], ...FAULT_TIME }, min: 0.9, max: 1.03 },
  { fault: { fault: "restart", at: "17s" }, min: 0.9, max: 1.03 },
  { fault: { fault: "store-refuses", forgets: true, ...FAULT_TIME }, min: 0.9, max: 1.03 },
  { fault: { fault: "store-hangs", loses: "1s", ...FAULT_TIME }, min: 0.9, max: 1.03 },
  { fault: { fault: "store-freezes", ...FAULT_TIME }, min: 0.9, max: 1.03 },
  { fault: { fault: "network", loss: 0.1, latencyMs: 40, ...FAULT_TIME }, min: 0.9, max: 1.03 },
  { fault: { fault: "pause", nodes: [2], ...FAULT_TIME }, min: 0.6, max: 1.2 },
  { fault: { fault: "partition", nodes: [2], ...FAULT_TIME }, min: 0.9, max: 1.4 },
];

const LIMIT_IN_FIVE_SECONDS = 5 * 200;

/** Sums a timeline, which has two entries for each second. */
function unitsInFiveSeconds(timeline: readonly number[], fromSecond: number): number {
  return timeline.slice(2 * fromSecond, 2 * (fromSecond + 5)).reduce((sum, units) => sum + units);
}

for (const { fault, min, max } of FAULTS) {
  test(`${fault.fault}: five Envoys allow ${min} to ${max} times the limit`, async () => {
    for (const seed of isFullSize ? [1, 2, 3] : [1]) {
      const configurations = {
        quota: { limits, envoys: { count: 5, distribution: "zipf" as const } },
      };
      const report = await simulate({ ...BASE_SCENARIO, seed, configurations, faults: [fault] });

      const { verdicts, timeline } = report.configurations[0]!;
      assert.ok(verdicts[0]!.held, verdicts[0]!.detail);
      for (let second = 15; second < 60; second += 5) {
        const timesLimit =
          unitsInFiveSeconds(timeline.allowedUnits, second) / LIMIT_IN_FIVE_SECONDS;
        assert.ok(
          timesLimit >= min && timesLimit <= max,
          `seed ${seed}, second ${second}: ${timesLimit}`,
        );
      }
    }
  });
}

test("the number of messages does not grow with the requests", async () => {
  for (const rate of [30, 300, 3_000]) {
    const traffic = [{ rate, keys: ["a"] }];
    const report = await simulate({
      ...BASE_SCENARIO,
      traffic,
      configurations: { quota: { limits, envoys: { count: 5 } } },
    });

    assert.ok(report.configurations[0]!.messagesPerEnvoySecond! < 0.6);
  }
});

test("keys far below their limit are almost never denied, while their buckets come and go", async () => {
  const traffic = [{ rate: 30, keys: { count: 20 } }];
  const report = await simulate({
    ...BASE_SCENARIO,
    traffic,
    configurations: { quota: { limits, envoys: { count: 5 } } },
  });

  const { allowedOverIdeal, verdicts } = report.configurations[0]!;
  assert.ok(allowedOverIdeal! > 0.999, `${allowedOverIdeal} of the ideal`);
  assert.ok(verdicts[0]!.held, verdicts[0]!.detail);
});

test("options that Envoys cannot follow are rejected", () => {
  // Four mistakes: the coordination, a window as the limit, a cost of 2, and `stops` for the only Envoy.
  const scenario: Scenario = {
    ...BASE_SCENARIO,
    traffic: [{ rate: 1, keys: ["a"], cost: 2 }],
    configurations: {
      a: {
        limits: [fixedWindow({ limit: 1, window: "1s" })],
        coordination: "hybrid",
        envoys: { count: 1, stops: "1s" },
      },
    },
  };

  const result = validateScenario(scenario);

  assert.ok("problems" in result);
  const fields = result.problems.map(({ field }) => field.replace("configurations.a.", ""));
  assert.deepEqual(fields, ["coordination", "limits", "envoys", "envoys.stops"]);
});
