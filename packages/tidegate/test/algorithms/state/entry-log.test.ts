// An EntryLog keeps the entries of a sliding log in a ring buffer that grows. Here it runs beside a plain array.

import assert from "node:assert/strict";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { EntryLog } from "../../../src/algorithms/state/entry-log.ts";

interface Entry {
  readonly at: number;
  readonly units: number;
}

/** Push an entry, drop the oldest, drop the one with this index, or clear the log. */
type Step = "push" | "oldest" | number | "clear";

const stepArbitrary: fc.Arbitrary<Step> = fc.oneof(
  { arbitrary: fc.constant("push" as const), weight: 6 },
  { arbitrary: fc.constant("oldest" as const), weight: 3 },
  { arbitrary: fc.nat(20), weight: 1 },
  { arbitrary: fc.constant("clear" as const), weight: 1 },
);

/** Clearing is possible only at every tenth step, so that logs have time to grow. */
const STEPS_BETWEEN_CLEARS = 10;
const LARGE_SIZE = 16;

/** Applies a step to the log and to its model. A step that is not possible pushes an entry of 2 units instead. */
function applyStep(log: EntryLog, model: Entry[], { step, at }: { step: Step; at: number }): void {
  if (step === "clear" && at % STEPS_BETWEEN_CLEARS === 0) {
    log.clear();
    model.length = 0;
  } else if (step === "oldest" && model.length > 0) {
    log.dropOldest();
    model.shift();
  } else if (typeof step === "number" && step < model.length) {
    log.drop(step);
    model.splice(step, 1);
  } else {
    const units = step === "push" ? 1 : 2;
    log.push(at, units);
    model.push({ at, units });
  }
}

function entriesOf(log: EntryLog): Entry[] {
  return Array.from({ length: log.size }, (_, index) => ({
    at: log.timeAt(index),
    units: log.unitsAt(index),
  }));
}

test("sliding log: its ring buffer keeps order while it grows, wraps, and drops entries anywhere", async () => {
  let stepsOnLargeLogs = 0;

  await fc.assert(
    fc.property(fc.array(stepArbitrary, { minLength: 60, maxLength: 120 }), (steps) => {
      const log = new EntryLog();
      const model: Entry[] = [];
      for (const [at, step] of steps.entries()) {
        applyStep(log, model, { step, at });

        assert.deepEqual(entriesOf(log), model);
        if (model.length > LARGE_SIZE) stepsOnLargeLogs += 1;
      }
    }),
    { numRuns: sized(300, 75) },
  );

  assert.ok(stepsOnLargeLogs > sized(300), `${stepsOnLargeLogs} steps on large logs`);
});
