// The takes of waiters, in memory and on Redis.

import assert from "node:assert/strict";
import { tokenBucket } from "tidegate";
import { test } from "vitest";
import { inEveryStore, partOf, policyOf } from "./every-store.ts";

const api = policyOf([tokenBucket({ capacity: 5, refill: "1/s" })]);

inEveryStore("waiters", ({ check, run, pass }) => {
  let permits = 0;
  /** Returns the time to retry. */
  async function ask(
    id: string,
    waitedMs: number,
    cost: number,
    { keepMs = 5_000, headStartMs = 250 } = {},
  ) {
    const waiter = { id, waitedUs: 1_000 * waitedMs, headStartUs: 1_000 * headStartMs };
    const parts = [{ ...partOf(api, cost), keepUs: 1_000 * keepMs }];
    permits += 1;
    return (await run({ kind: "take", parts, permit: `p${permits}`, waiter })).decision
      .retryAfterMs;
  }

  test("only a waiter of another limiter that is younger by the head start yields", async () => {
    await check(api, 1);
    await ask("old", 1_000, 5);
    assert.equal(await ask("young", 749, 1), 100);
    assert.deepEqual([await ask("young", 750, 1), await ask("old", 0, 1)], [0, 0]);
  });

  test("without a head start, every younger waiter yields", async () => {
    await check(api, 1);
    await ask("old", 1_000, 5, { headStartMs: 0 });
    assert.deepEqual([await ask("young", 999, 1), await ask("young", 1_000, 1)], [100, 0]);
  });

  test("a take of a cost that never fits only records its waiter", async () => {
    const waiter = { id: "old", waitedUs: 1_000_000, headStartUs: 0 };
    await run({ kind: "take", parts: [{ ...partOf(api, 6), keepUs: 5_000_000 }], waiter });
    assert.deepEqual([await ask("young", 0, 1), await ask("old", 1_000, 5)], [100, 0]);
  });

  test("an older waiter takes the position, and a younger one does not", async () => {
    await check(api, 1);
    await ask("a", 1_000, 5);
    await ask("b", 2_000, 5);
    await ask("c", 0, 5);
    assert.equal(await ask("a", 1_000, 1), 100);
  });

  test("an allowed request frees the position", async () => {
    await check(api, 1);
    await ask("old", 1_000, 5);
    await ask("old", 1_000, 1);
    assert.equal(await ask("young", 0, 1), 0);
  });

  test("a position ends 250 ms after the stated time, and a time of 0 keeps none", async () => {
    await check(api, 1);
    await ask("old", 1_000, 5, { keepMs: 40 });
    assert.equal(await ask("young", 0, 1), 40);
    await pass(289);
    assert.equal(await ask("young", 0, 1), 5);
    await pass(1);
    await ask("old", 1_000, 5, { keepMs: 0 });
    assert.equal(await ask("young", 0, 1), 0);
  });
});
