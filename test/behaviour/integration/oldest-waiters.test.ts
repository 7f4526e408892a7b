// Fairness among calls that wait for units, in memory and on Redis. A denied waiter keeps a position at the key, and
// waiters of other limiters yield to it if they are younger by more than its head start. The bucket holds 5 units. Most
// tests take one, so that an old waiter is denied its 5, while a cost of 1 would still fit.

import assert from "node:assert/strict";
import { tokenBucket } from "tidegate";
import { test } from "vitest";
import { inEveryStore, partOf, policyOf } from "./every-store.ts";

const api = policyOf([tokenBucket({ capacity: 5, refill: "1/s" })]);
/** A waiter yields until the next try of the older one, within these bounds. */
const MAX_YIELD_MS = 100;
const MIN_YIELD_MS = 5;
const HEAD_START_MS = 250;
/** The time to retry of an allowed request. */
const ALLOWED = 0;

inEveryStore("waiters", ({ check, run, pass }) => {
  let permits = 0;
  /** Takes units for the waiter `id`, and returns its time to retry. A denial keeps its position for `keepMs`. */
  async function retryMsOf(
    id: string,
    { waitedMs = 0, cost = 1, keepMs = 5_000, headStartMs = HEAD_START_MS } = {},
  ) {
    const waiter = { id, waitedUs: 1_000 * waitedMs, headStartUs: 1_000 * headStartMs };
    const parts = [{ ...partOf(api, cost), keepUs: 1_000 * keepMs }];
    permits += 1;
    const { decision } = await run({ kind: "take", parts, permit: `p${permits}`, waiter });
    return decision.retryAfterMs;
  }

  test("only a waiter of another limiter that is younger by the head start yields", async () => {
    await check(api, 1);
    await retryMsOf("old", { waitedMs: 1_000, cost: 5 });

    assert.equal(
      await retryMsOf("young", { waitedMs: 1_000 - HEAD_START_MS - 1, cost: 1 }),
      MAX_YIELD_MS,
    );
    assert.equal(await retryMsOf("young", { waitedMs: 1_000 - HEAD_START_MS, cost: 1 }), ALLOWED);
    assert.equal(await retryMsOf("old", { waitedMs: 0, cost: 1 }), ALLOWED);
  });

  test("without a head start, every younger waiter yields", async () => {
    await check(api, 1);
    await retryMsOf("old", { waitedMs: 1_000, cost: 5, headStartMs: 0 });

    assert.equal(await retryMsOf("young", { waitedMs: 999, cost: 1 }), MAX_YIELD_MS);
    assert.equal(await retryMsOf("young", { waitedMs: 1_000, cost: 1 }), ALLOWED);
  });

  test("a take of a cost that never fits only records its waiter", async () => {
    const waiter = { id: "old", waitedUs: 1_000_000, headStartUs: 0 };
    await run({ kind: "take", parts: [{ ...partOf(api, 6), keepUs: 5_000_000 }], waiter });

    assert.equal(await retryMsOf("young", { waitedMs: 0, cost: 1 }), MAX_YIELD_MS);
    assert.equal(await retryMsOf("old", { waitedMs: 1_000, cost: 5 }), ALLOWED);
  });

  test("an older waiter takes the position, and a younger one does not", async () => {
    await check(api, 1);
    await retryMsOf("a", { waitedMs: 1_000, cost: 5 });
    await retryMsOf("b", { waitedMs: 2_000, cost: 5 });
    await retryMsOf("c", { waitedMs: 0, cost: 5 });

    assert.equal(await retryMsOf("a", { waitedMs: 1_000, cost: 1 }), MAX_YIELD_MS);
  });

  test("an allowed request frees the position", async () => {
    await check(api, 1);
    await retryMsOf("old", { waitedMs: 1_000, cost: 5 });
    await retryMsOf("old", { waitedMs: 1_000, cost: 1 });

    assert.equal(await retryMsOf("young", { waitedMs: 0, cost: 1 }), ALLOWED);
  });

  test("a position ends 250 ms after the stated time, and a time of 0 keeps none", async () => {
    await check(api, 1);
    await retryMsOf("old", { waitedMs: 1_000, cost: 5, keepMs: 40 });
    assert.equal(await retryMsOf("young", { waitedMs: 0, cost: 1 }), 40);

    await pass(40 + 250 - 1);
    assert.equal(await retryMsOf("young", { waitedMs: 0, cost: 1 }), MIN_YIELD_MS);

    await pass(1);
    await retryMsOf("old", { waitedMs: 1_000, cost: 5, keepMs: 0 });
    assert.equal(await retryMsOf("young", { waitedMs: 0, cost: 1 }), ALLOWED);
  });
});
