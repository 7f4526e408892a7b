// The quota nodes with simulated Envoys.

import assert from "node:assert/strict";
import { fixedWindow, tokenBucket } from "tidegate";
import { type FaultOptions, type Scenario, simulate, validateScenario } from "tidegate-simulator";
import { isRelease } from "tidegate-test-support/size";
import { test } from "vitest";

const limits = [tokenBucket({ capacity: 200, refill: "200/s" })];
const BASE = {
  name: "quota",
  duration: "60s",
  nodes: { count: 3 },
  traffic: [{ rate: 300, keys: ["a"] }],
};
const SPAN = { at: "17s", for: "20s" };

/** Faults, with the least and the most that pass in any five seconds from then on, as parts of the limit. */
const FAULTS: readonly { fault: FaultOptions; min: number; max: number }[] = [
  { fault: { fault: "crash", nodes: [1], ...SPAN }, min: 0.9, max: 1.03 },
  { fault: { fault: "restart", at: "17s" }, min: 0.9, max: 1.03 },
  { fault: { fault: "store-refuses", forgets: true, ...SPAN }, min: 0.9, max: 1.03 },
  { fault: { fault: "store-hangs", loses: "1s", ...SPAN }, min: 0.9, max: 1.03 },
  { fault: { fault: "store-freezes", ...SPAN }, min: 0.9, max: 1.03 },
  { fault: { fault: "network", loss: 0.1, latencyMs: 40, ...SPAN }, min: 0.9, max: 1.03 },
  { fault: { fault: "pause", nodes: [2], ...SPAN }, min: 0.6, max: 1.2 },
  { fault: { fault: "partition", nodes: [2], ...SPAN }, min: 0.9, max: 1.4 },
];

const LIMIT_IN_FIVE_SECONDS = 5 * 200;

for (const { fault, min, max } of FAULTS) {
  test(`${fault.fault}: five Envoys allow ${min} to ${max} times the limit`, async () => {
    for (const seed of isRelease ? [1, 2, 3] : [1]) {
      const configurations = {
        quota: { limits, envoys: { count: 5, distribution: "zipf" as const } },
      };
      const report = await simulate({ ...BASE, seed, configurations, faults: [fault] });

      const { verdicts, timeline } = report.configurations[0]!;
      assert.ok(verdicts[0]!.held, verdicts[0]!.detail);
      for (let second = 15; second < 60; second += 5) {
        // The timeline has two entries for each second.
        const units = timeline.allowedUnits.slice(2 * second, 2 * (second + 5));
        const part = units.reduce((a, b) => a + b) / LIMIT_IN_FIVE_SECONDS;
        assert.ok(part >= min && part <= max, `seed ${seed}, second ${second}: ${part}`);
      }
    }
  });
}

test("the number of messages does not grow with the requests", async () => {
  for (const rate of [30, 300, 3_000]) {
    const traffic = [{ rate, keys: ["a"] }];
    const report = await simulate({
      ...BASE,
      traffic,
      configurations: { quota: { limits, envoys: { count: 5 } } },
    });

    assert.ok(report.configurations[0]!.messagesPerEnvoySecond! < 0.6);
  }
});

test("keys far below their limit are almost never denied, while their buckets come and go", async () => {
  const traffic = [{ rate: 30, keys: { count: 20 } }];
  const report = await simulate({
    ...BASE,
    traffic,
    configurations: { quota: { limits, envoys: { count: 5 } } },
  });

  const { allowedOverIdeal, verdicts } = report.configurations[0]!;
  assert.ok(allowedOverIdeal! > 0.999, `${allowedOverIdeal} of the ideal`);
  assert.ok(verdicts[0]!.held, verdicts[0]!.detail);
});

test("options that Envoys cannot follow are rejected", () => {
  const scenario: Scenario = {
    ...BASE,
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
