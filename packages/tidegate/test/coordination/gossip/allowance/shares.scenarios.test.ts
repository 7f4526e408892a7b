// Each rule of the allowance has a scenario whose figure leaves its range without the rule.

import assert from "node:assert/strict";
import { test } from "node:test";
import { onlyRelease } from "tidegate-test-support/size";
import { SCENARIOS } from "./scenarios.ts";

const SEEDS = 8;

const RANGES: Record<keyof typeof SCENARIOS, readonly [number, number]> = {
  "new key": [0.95, 1.25],
  "short windows": [0.95, 1.08],
  "page load": [1, 1],
  "moving flood": [1, 1],
  "large costs": [1, 1],
  "slow rounds": [0.9, 1.05],
  pulses: [0.62, 1.05],
  "quota in regions": [0.95, 1.1],
  "flood in regions": [0.95, 1.45],
  "silent region": [0.9, 1.1],
  healed: [0.85, 1],
  "healed regions": [0.75, 1],
  "divided bucket": [0.9, 1],
  "divided quota": [0.9, 1],
};

for (const [name, run] of Object.entries(SCENARIOS)) {
  const [min, max] = RANGES[name as keyof typeof SCENARIOS];
  test(`${name}: from ${min} to ${max}`, { skip: onlyRelease }, async (context) => {
    let sum = 0;
    for (let seed = 1; seed <= SEEDS; seed += 1) sum += await run(seed);
    const mean = sum / SEEDS;
    context.diagnostic(mean.toFixed(2));
    assert.ok(mean >= min && mean <= max, `${mean}`);
  });
}
