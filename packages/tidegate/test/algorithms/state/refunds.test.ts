// Refunds to a bucket, compared with a queue of all units taken: the order in which units return, and when.

import assert from "node:assert/strict";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import {
  addRefund,
  createRefunds,
  instantOf,
  recordTake,
} from "../../../src/algorithms/state/refunds.ts";

/** Taken units, in order. `left` shrinks as they refill or are given back. */
interface Taken {
  /** What the receipt of these units holds. */
  readonly position: number;
  left: number;
}

/**
 * Creates the refunds under test, and a model beside them: a queue of all takes, each measured in the microseconds that
 * its units need to return. The clock starts at 1,000.
 */
function createBoth() {
  const refunds = createRefunds();
  const queue: Taken[] = [];
  let now = 1_000;
  /** Returns the instant by which the model has refilled the take at this index. */
  const endOf = (last: number) => {
    return queue.slice(0, last + 1).reduce((sum, { left }) => sum + left, now);
  };
  return {
    refunds,
    queue,
    endOf,
    pass(us: number) {
      now += us;
      let returned = us;
      for (const taken of queue) {
        const part = Math.min(returned, taken.left);
        taken.left -= part;
        returned -= part;
      }
    },
    take(us: number) {
      const position = recordTake(refunds, endOf(queue.length - 1) + us);
      queue.push({ position, left: us });
    },
    /** Gives back the rest of a take, as far as the refunds still track it. Returns that amount. */
    give(index: number) {
      const taken = queue[index]!;
      const known = Math.max(instantOf(refunds, taken.position) - now, 0);
      const given = Math.min(taken.left, known);
      taken.left -= given;
      addRefund(refunds, taken.position, given, now);
      return given;
    },
  };
}

const steps = fc.array(
  fc.record({
    act: fc.constantFrom("take", "take", "give", "pass"),
    us: fc.integer({ min: 1, max: 50 }),
  }),
  { minLength: 1, maxLength: 60 },
);

test("units return when their receipt says, whatever was refunded for others", async () => {
  await fc.assert(
    fc.property(steps, (history) => {
      const both = createBoth();
      for (const { act, us } of history) {
        if (act === "take") both.take(us);
        else if (act === "pass") both.pass(us);
        else if (both.queue.length > 0) {
          const index = us % both.queue.length;
          const { left } = both.queue[index]!;
          assert.equal(both.give(index), left, "all of what has not returned");
        }

        for (const [index, { position, left }] of both.queue.entries()) {
          if (left > 0) assert.equal(instantOf(both.refunds, position), both.endOf(index));
        }
      }
    }),
    { numRuns: sized(5_000) },
  );
});

test("at most 64 refunds are stored, and beyond that units never return later than promised", () => {
  // 211 and 500 have no common factor, so this shuffles the indexes.
  const order = Array.from({ length: 500 }, (_, index) => (index * 211) % 500);
  const both = createBoth();
  for (const index of order) both.take(1 + (index % 7));

  let kept = 0;
  for (const index of order) {
    const { left } = both.queue[index]!;
    kept += left - both.give(index);

    assert.ok(both.refunds.positions.length <= 64);
    assert.equal(both.refunds.positions.length, both.refunds.sizes.length);
    for (const [at, { position, left: rest }] of both.queue.entries()) {
      if (rest > 0) assert.ok(instantOf(both.refunds, position) <= both.endOf(at));
    }
  }
  assert.ok(kept <= 200, `${kept} of 1,996 units were not given back`);
});

test("the positions of refunds are dropped when their time has passed", () => {
  const both = createBoth();
  for (let index = 0; index < 40; index += 1) both.take(10);
  for (let index = 0; index < 39; index += 2) both.give(index);
  assert.ok(both.refunds.positions.length >= 19);

  both.pass(190);
  both.give(39);

  assert.deepEqual(both.refunds.positions, []);
  assert.equal(instantOf(both.refunds, both.queue[39]!.position), 1_190);
});

test("after a reset the positions of refunds are dropped", () => {
  const both = createBoth();
  both.take(1_000);
  both.take(1_000);
  both.give(1);

  // After a reset no units are in use, so the next ones begin before the refund.
  const position = recordTake(both.refunds, 1_005);

  assert.deepEqual(both.refunds.positions, []);
  assert.equal(instantOf(both.refunds, position), 1_005);
});
