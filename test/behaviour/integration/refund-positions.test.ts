// In memory and on Redis: a refund frees the units of its own request, and those of other requests stay in use.
//
// A bucket refills its oldest units first, so its requests stand in a queue, and those at the front get their units
// back by themselves. Cancelling a reservation must return only what is left of it. The receipt of a reservation says
// where its units are; a refund without one takes the newest units. The clock is manual, and starts at midnight.

import assert from "node:assert/strict";
import { type Limit, slidingLog, slidingWindow, tokenBucket } from "tidegate";
import { test } from "vitest";
import { inEveryStore, partOf, policyOf } from "./every-store.ts";

const CAPACITY = 10;
const TTL_US = 600_000_000;

inEveryStore("the position of a refund", ({ peek, run: runCommand, pass }) => {
  /** Returns the calls on one key under this limit. `cancel` settles a reservation for no units. */
  function callsOf(limit: Limit) {
    const policy = policyOf([limit]);
    return {
      reserve: (id: string, cost: number) =>
        runCommand({
          kind: "take",
          parts: [partOf(policy, cost)],
          record: { id, ttlUs: TTL_US },
          receiptUs: TTL_US,
        }),
      cancel: (id: string) =>
        runCommand({ kind: "settle", parts: [{ ...partOf(policy), used: 0 }], id }),
      refund: (units: number) =>
        runCommand({
          kind: "give",
          part: partOf(policy, units),
          takenAt: Number.POSITIVE_INFINITY,
        }),
      unitsInUse: async () => CAPACITY - (await peek(policy, 0)).remaining,
    };
  }
  const bucket = tokenBucket({ capacity: CAPACITY, refill: "1/s" });

  test("in a bucket, it moves up the units behind it, and not those before it", async () => {
    const { reserve, cancel, unitsInUse } = callsOf(bucket);
    await reserve("first", 3);
    await reserve("second", 2);
    await reserve("third", 4);
    await reserve("last", 1);
    await cancel("second");

    // Two units of the first request refill, so only one is left to give back.
    await pass(2_000);
    await cancel("first");
    assert.equal(await unitsInUse(), 4 + 1);

    // The third request is at the front now, and three of its units refill.
    await pass(3_000);
    await cancel("third");
    assert.equal(await unitsInUse(), 1);
  });

  test("in a bucket, a reservation cannot give back units that were refunded without a receipt", async () => {
    const { reserve, cancel, refund, unitsInUse } = callsOf(bucket);
    await reserve("first", 3);
    await reserve("second", 2);
    // This takes both units of the second request, and two of the first.
    await refund(4);
    await reserve("later", 4);

    await cancel("first");

    // Nothing of "later" was freed.
    assert.equal(await unitsInUse(), 1 + 4);
  });

  test("in a log, it shrinks the entry of its request", async () => {
    const { reserve, cancel, unitsInUse } = callsOf(slidingLog({ limit: CAPACITY, window: "1m" }));
    for (const [id, cost] of Object.entries({ first: 3, second: 2, third: 4 })) {
      await reserve(id, cost);
      await pass(10_000);
    }

    await cancel("second");
    assert.equal(await unitsInUse(), 3 + 4);

    await pass(30_000);
    assert.equal(await unitsInUse(), 4, "the first entry has expired");
    await pass(10_000);
    assert.equal(await unitsInUse(), 4, "the second entry would have expired");
  });

  test("in a sliding window, it goes to the window of its request", async () => {
    const { reserve, cancel, unitsInUse } = callsOf(
      slidingWindow({ limit: CAPACITY, window: "1m" }),
    );
    await reserve("previous", 4);
    // Half-way through the next window, half of the previous one still counts.
    await pass(90_000);
    await reserve("current", 5);

    await cancel("previous");

    assert.equal(await unitsInUse(), 5);
  });
});
