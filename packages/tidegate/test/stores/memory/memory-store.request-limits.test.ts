// A request may bring limits of its own, which the memory store keeps with its key. They count towards `maxBytes`.

import assert from "node:assert/strict";
import type { PolicyOptions } from "tidegate";
import { test } from "vitest";
import { createBounded, hourly } from "./bounded-store.ts";

const KEYS = 1_000;

/** Creates a store with room for KEYS keys, but only if they share their limits. */
const setUp = () => createBounded({ api: { limits: hourly(10) } }, { maxBytes: 100 * KEYS });

for (const keys of ["new", "known"]) {
  test(`own limits of ${keys} keys count towards maxBytes`, async () => {
    const { limiter, store } = setUp();
    const checkAllKeys = async (limitsOf: (index: number) => PolicyOptions["limits"]) => {
      for (let index = 0; index < KEYS; index += 1) {
        await limiter.check({ policy: "api", key: `k${index}`, limits: limitsOf(index) });
      }
    };
    const sharedLimits = hourly(20);
    if (keys === "known") await checkAllKeys(() => sharedLimits);

    await checkAllKeys((index) => hourly(100 + index));
    assert.ok(store.size < 0.3 * KEYS, `${store.size} keys`);

    for (let round = 0; round < 3; round += 1) await checkAllKeys(() => sharedLimits);
    assert.equal(store.size, KEYS, "shared limits count once, and unused ones not at all");
  });
}

test("a list rejects different limits for one count", async () => {
  const { limiter } = setUp();
  const check = (...limits: number[]) =>
    limiter.check(limits.map((limit) => ({ policy: "api", key: "a", limits: hourly(limit) })));
  await assert.rejects(check(1, 100), { code: "INVALID_REQUEST", field: "requests[1].limits" });
  assert.equal((await check(5, 5)).remaining, 3);
});
