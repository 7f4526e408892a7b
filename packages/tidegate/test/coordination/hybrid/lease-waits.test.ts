// Checks that wait for a lease always settle, even if the key is decided elsewhere, reset, or given other limits before
// the store is called, or the limiter is closed.

import assert from "node:assert/strict";
import { test } from "node:test";
import { type Decision, fixedWindow, type Limiter } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { createFaultyStore } from "../../support/faulty-store.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { createSharedStore } from "../../support/shared-store.ts";
import { createTestLimiter } from "../../support/test-limiter.ts";

const POLICY = {
  coordination: "hybrid",
  limits: [fixedWindow({ limit: 10, window: "1h" })],
} as const;
const TWO = { policy: "api", key: "two" };

const ways: readonly (readonly [string, (limiter: Limiter) => unknown])[] = [
  ["a check with an id", (limiter) => limiter.check(TWO, { id: "a" })],
  ["a check of several keys", (limiter) => limiter.check([TWO, { ...TWO, key: "three" }])],
  ["a reservation", (limiter) => limiter.reserve(TWO)],
  ["a reset", (limiter) => limiter.reset(TWO)],
  [
    "a change of limits",
    (limiter) => {
      const limits = [fixedWindow({ limit: 20, window: "1h" })];
      limiter.setPolicy("api", { ...POLICY, limits });
      return limiter.check(TWO);
    },
  ],
  ["a close", (limiter) => limiter.close()],
];

for (const [name, happen] of ways) {
  test(`waiting checks are answered after ${name}`, async () => {
    const clock = createManualClock();
    const store = createSharedStore(clock);
    const { limiter, timer } = createTestLimiter(
      { api: POLICY },
      { clock, store: wrapStore(store), internal: { rareRequests: 0 } },
    );
    // The store was just called, so the next key waits for some milliseconds.
    await limiter.check({ policy: "api", key: "one" });
    let answer: Decision | undefined;
    const check = limiter.check(TWO).then((decision) => {
      answer = decision;
    });
    const happened = happen(limiter);
    await timer.advanceMs(100);
    assert.deepEqual([answer?.allowed, answer?.source], [true, "lease"]);
    await Promise.all([check, happened]);
    const closing = limiter.close();
    await timer.advanceMs(5_000);
    await closing;
  });
}

test("no lease is requested while its key is being reset", async () => {
  const clock = createManualClock();
  const store = createFaultyStore(clock);
  const policy = { ...POLICY, timeout: "1s" };
  const { limiter, timer } = createTestLimiter(
    { api: policy },
    { clock, store: wrapStore(store), internal: { rareRequests: 0 } },
  );
  await Promise.all([limiter.check(TWO), timer.advanceMs(10)]);
  store.set("hung");
  const reset = limiter.reset(TWO);
  const check = limiter.check(TWO);
  await timer.advanceMs(100);
  const before = store.calls.filter((call) => call === "lease").length;
  store.set("up");
  store.thaw();
  await reset;
  await timer.advanceMs(10);
  assert.equal((await check).source, "lease");
  const after = store.calls.filter((call) => call === "lease").length;
  assert.deepEqual([before, after], [1, 2]);
  await Promise.all([limiter.close(), timer.advanceMs(2_000)]);
});
