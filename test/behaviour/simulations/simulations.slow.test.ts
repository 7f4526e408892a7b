// Each coordination keeps its promises in random scenarios of the simulator, under all kinds of faults.

import assert from "node:assert/strict";
import { SEED } from "tidegate-test-support/seed";
import { isFullSize, sized } from "tidegate-test-support/size";
import { test } from "vitest";
import failedSeeds from "../../fixtures/simulation-seeds.json" with { type: "json" };
import { runSeed } from "./run-seed.ts";

const SEEDS = sized(200, 8);
/** A test has a time limit, so each runs a part of the seeds. */
const SEEDS_IN_TEST = sized(50, 4);
/** The checks that the scenarios have made so far, for the last test. */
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

// Add each seed that `npm run explore -- simulations` finds to this list.
test.for(failedSeeds)(
  "the scenario of seed %i, which once failed",
  { tags: "release" },
  async (seed) => {
    assert.equal((await runSeed(seed)).wrong, undefined);
  },
);

// A few seeds cannot reach them all.
test.runIf(isFullSize)("the seeds exercised every check", { tags: "release" }, () => {
  for (const coordination of ["local", "central", "hybrid", "gossip"]) {
    for (const check of ["bound", "denials", "fairness", "answers"]) {
      assert.ok(checks.has(`${coordination}, ${check}`), `${coordination} is judged by ${check}`);
    }
  }
  for (const check of [
    "central, totals",
    "hybrid, totals",
    "gossip, counts",
    "gossip, memory",
    "gossip, convergence",
  ]) {
    assert.ok(checks.has(check), check);
  }
});
