// Each coordination keeps its promises in random scenarios of the simulator, under all kinds of faults.

import assert from "node:assert/strict";
import { test } from "node:test";
import { SEED } from "tidegate-test-support/seed";
import { onlyRelease, sized } from "tidegate-test-support/size";
import { runSeed } from "./run-seed.ts";

const SEEDS = sized(500, 8);
/** A test has a time limit, so each runs a part of the seeds. */
const SEEDS_IN_TEST = sized(50, 4);
const checks = new Set<string>();

for (let first = SEED; first < SEED + SEEDS; first += SEEDS_IN_TEST) {
  const next = first + SEEDS_IN_TEST;
  test(`scenarios ${first - SEED + 1} to ${next - SEED}`, async () => {
    for (let seed = first; seed < next; seed += 1) {
      const finding = await runSeed(seed);
      assert.equal(finding.wrong, undefined);
      for (const check of finding.checks) checks.add(check);
    }
  });
}

for (const [seed, name] of [
  [166, "a busy node returns its units in time"],
  [1336, "a node returns a grant in time that expired on its way"],
  [4916, "a node in its backoff asks again for units that it has returned"],
] as const) {
  test(name, async () => {
    const { wrong, checks } = await runSeed(seed);
    assert.equal(wrong, undefined);
    assert.ok(checks.includes("hybrid, handover"));
  });
}

test("a late answer of a closed limiter does not count against its successor", async () => {
  assert.equal((await runSeed(2575)).wrong, undefined);
});

test("requests that are charged in the background can explain a denial", async () => {
  assert.equal((await runSeed(1670)).wrong, undefined);
});

test("the seeds exercised every check", { skip: onlyRelease }, () => {
  for (const coordination of ["local", "central", "hybrid", "gossip"]) {
    for (const check of ["bound", "denials", "fairness", "answers"]) {
      assert.ok(checks.has(`${coordination}, ${check}`), `${coordination} is judged by ${check}`);
    }
  }
  for (const check of [
    "hybrid, memory",
    "hybrid, handover",
    "gossip, counts",
    "gossip, memory",
    "gossip, convergence",
  ]) {
    assert.ok(checks.has(check), check);
  }
});
