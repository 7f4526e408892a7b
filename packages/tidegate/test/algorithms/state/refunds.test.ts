// Units return to a token bucket in the order in which they were taken, so a refund lets all later units return
// earlier. The receipt of a take therefore holds a "position" instead of an instant, and instantOf() turns it into the
// instant by which its units are back. The tests compare that with a queue of all takes. Amounts are measured in the
// microseconds that they need to refill.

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
function createModelledBucket() {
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
      const trackedUs = Math.max(instantOf(refunds, taken.position) - now, 0);
      const given = Math.min(taken.left, trackedUs);
      taken.left -= given;
      addRefund(refunds, taken.position, given, now);
      return given;
    },
  };
}

const historyArbitrary = fc.array(
  fc.record({
    act: fc.constantFrom("take", "take", "give", "pass"),
    us: fc.integer({ min: 1, max: 50 }),
  }),
  { minLength: 1, maxLength: 60 },
);

test("units return when their receipt says, whatever was refunded for others", async () => {
  await fc.assert(
    fc.property(historyArbitrary, (history) => {
      const bucket = createModelledBucket();
      for (const { act, us } of history) {
        if (act === "take") bucket.take(us);
        else if (act === "pass") bucket.pass(us);
        else if (bucket.queue.length > 0) {
          // The drawn number also picks the take to refund.
          const index = us % bucket.queue.length;
          const { left } = bucket.queue[index]!;
          assert.equal(bucket.give(index), left, "all of what has not returned");
        }

        for (const [index, { position, left }] of bucket.queue.entries()) {
          if (left > 0) assert.equal(instantOf(bucket.refunds, position), bucket.endOf(index));
        }
      }
    }),
    { numRuns: sized(5_000) },
  );
});

test("at most 64 refunds are stored, and beyond that units never return later than promised", () => {
  // 211 and 500 have no common factor, so this shuffles the indexes.
  const order = Array.from({ length: 500 }, (_, index) => (index * 211) % 500);
  const bucket = createModelledBucket();
  for (const index of order) bucket.take(1 + (index % 7));

  let notGivenBack = 0;
  for (const index of order) {
    const { left } = bucket.queue[index]!;
    notGivenBack += left - bucket.give(index);

    assert.ok(bucket.refunds.positions.length <= 64);
    assert.equal(bucket.refunds.positions.length, bucket.refunds.sizes.length);
    for (const [at, { position, left: rest }] of bucket.queue.entries()) {
      if (rest > 0) assert.ok(instantOf(bucket.refunds, position) <= bucket.endOf(at));
    }
  }
  // Beyond 64 refunds the nearest are merged, which may lose some units: here at most a tenth.
  assert.ok(notGivenBack <= 200, `${notGivenBack} of 1,996 units were not given back`);
});

test("the positions of refunds are dropped when their time has passed", () => {
  const bucket = createModelledBucket();
  for (let index = 0; index < 40; index += 1) bucket.take(10);
  for (let index = 0; index < 39; index += 2) bucket.give(index);
  assert.ok(bucket.refunds.positions.length >= 19);

  // Twenty takes of 10 µs are left. After 190 µs only the last is in use, and all refunds lie before it.
  bucket.pass(190);
  bucket.give(39);

  assert.deepEqual(bucket.refunds.positions, []);
  assert.equal(instantOf(bucket.refunds, bucket.queue[39]!.position), 1_190);
});

test("after a reset the positions of refunds are dropped", () => {
  const bucket = createModelledBucket();
  bucket.take(1_000);
  bucket.take(1_000);
  bucket.give(1);

  // After a reset no units are in use, so the next ones begin before the refund.
  const position = recordTake(bucket.refunds, 1_005);

  assert.deepEqual(bucket.refunds.positions, []);
  assert.equal(instantOf(bucket.refunds, position), 1_005);
});
