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
const FAULTS: readonly (readonly [FaultOptions, number, number])[] = [
  [{ fault: "crash", nodes: [1], ...SPAN }, 0.9, 1.03],
  [{ fault: "restart", at: "17s" }, 0.9, 1.03],
  [{ fault: "store-refuses", forgets: true, ...SPAN }, 0.9, 1.03],
  [{ fault: "store-hangs", loses: "1s", ...SPAN }, 0.9, 1.03],
  [{ fault: "store-freezes", ...SPAN }, 0.9, 1.03],
  [{ fault: "network", loss: 0.1, latencyMs: 40, ...SPAN }, 0.9, 1.03],
  [{ fault: "pause", nodes: [2], ...SPAN }, 0.6, 1.2],
  [{ fault: "partition", nodes: [2], ...SPAN }, 0.9, 1.4],
];

for (const [fault, min, max] of FAULTS) {
  test(`${fault.fault}: five Envoys allow ${min} to ${max} times the limit`, async () => {
    for (const seed of isRelease ? [1, 2, 3] : [1]) {
      const configurations = {
        quota: { limits, envoys: { count: 5, distribution: "zipf" as const } },
      };
      const report = await simulate({ ...BASE, seed, configurations, faults: [fault] });
      const { verdicts, timeline } = report.configurations[0]!;
      assert.ok(verdicts[0]!.held, verdicts[0]!.detail);
      for (let second = 15; second < 60; second += 5) {
        const part =
          timeline.allowedUnits.slice(2 * second, 2 * second + 10).reduce((a, b) => a + b) / 1_000;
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
  assert.ok(allowedOverIdeal! > 0.999 && verdicts[0]!.held);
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
  assert.deepEqual(
    "problems" in result &&
      result.problems.map(({ field }) => field.replace("configurations.a.", "")),
    ["coordination", "limits", "envoys", "envoys.stops"],
  );
});
