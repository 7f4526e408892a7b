// Besides its present counts, a key in the memory store may have a block, and "inactive" counts: those of limits that
// it was charged under before, and may return to. Both take memory. Both must outlast eviction while they limit the
// key, and be swept once they have expired.

import assert from "node:assert/strict";
import { fixedWindow, tokenBucket } from "tidegate";
import { InMemory } from "tidegate/internal";
import { test } from "vitest";
import { createSeededRandom } from "../../../../simulator/src/world/seeded-random.ts";
import { createPolicy } from "../../../src/policy/policy.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { roomFor } from "../../support/room-for.ts";

const MINUTE_US = 60_000_000;
const DAY_MS = 86_400_000;

// All policies here are versions of "api", so a key that changes between them leaves an inactive count.
const fastBucket = createPolicy("api", {
  limits: [tokenBucket({ capacity: 100, refill: "100/s" })],
});
const windowOfDays = (days: number) => {
  return createPolicy("api", {
    limits: [fixedWindow({ name: "a", limit: 1, window: `${days}d` })],
  });
};

function createStore(roomForKeys: number) {
  const clock = createManualClock();
  const store = new InMemory({
    clock,
    maxBytes: roomFor(roomForKeys),
    random: createSeededRandom(1),
  });
  // With a telemetry that counts, a full store emits no process warning.
  store.attach({ count: () => {} });
  const block = (key: string) => {
    return store.run({
      kind: "block",
      part: { policy: fastBucket, key, cost: 0 },
      forUs: MINUTE_US,
    });
  };
  return { clock, store, block };
}

test("a flood of keys evicts no block and no exhausted inactive limit; the sweep frees them later", () => {
  const { clock, store, block } = createStore(100);
  block("blocked");
  store.check({ policy: windowOfDays(1), key: "inactive", cost: 1 });
  store.check({ policy: fastBucket, key: "inactive", cost: 1 });

  clock.advanceMs(1_000);
  // The new keys reset later, so only their protection keeps the two.
  const slowBucket = createPolicy("api", {
    limits: [tokenBucket({ capacity: 9, refill: "1/30d" })],
  });
  for (let index = 0; index < 5_000; index += 1) {
    store.check({ policy: slowBucket, key: `k${index}`, cost: 1 });
  }
  assert.equal(store.peek({ policy: fastBucket, key: "blocked", cost: 1 }).limitName, "blocked");
  assert.equal(store.peek({ policy: windowOfDays(1), key: "inactive", cost: 1 }).allowed, false);

  clock.advanceMs(31 * DAY_MS);
  for (let index = 0; index < 5_000; index += 1) {
    store.check({ policy: fastBucket, key: "busy", cost: 1 });
  }
  assert.equal(store.size, 1, "only the busy key is left");
});

test("inactive counts take room from other keys, up to a bound", () => {
  const { store } = createStore(1_000);
  for (let index = 0; index < 2_000; index += 1) {
    store.check({ policy: fastBucket, key: `k${index}`, cost: 1 });
  }
  const sizeAtFirst = store.size;
  /** Gives one key a new window again and again. Each leaves the count of the last one inactive. */
  const changeWindows = (fromDays: number, toDays: number) => {
    for (let days = fromDays; days <= toDays; days += 1) {
      store.check({ policy: windowOfDays(days), key: "varies", cost: 1 });
    }
  };

  changeWindows(1, 100);
  const sizeAtBound = store.size;
  assert.ok(sizeAtBound < sizeAtFirst - 100, `${sizeAtFirst} keys, then ${sizeAtBound}`);

  changeWindows(101, 200);
  assert.equal(store.size, sizeAtBound);
});

test("a block is not done if memory is full of limited keys", () => {
  const { store, block } = createStore(10);
  for (let index = 0; index < 100; index += 1) {
    store.check({ policy: fastBucket, key: `k${index}`, cost: 100 });
  }

  assert.equal(block("k0").done, true, "a stored key has room for its block");
  assert.equal(block("new").done, false);
});

test("a block and an inactive bucket keep their time if the wall clock is changed", () => {
  let wallUs = Date.UTC(2026, 0, 1) * 1_000;
  const store = new InMemory({ clock: { now: () => wallUs, steady: () => 0 } });
  const slowBucket = createPolicy("api", { limits: [tokenBucket({ capacity: 1, refill: "1/h" })] });
  store.check({ policy: slowBucket, key: "k", cost: 1 });
  store.run({ kind: "block", part: { policy: fastBucket, key: "k", cost: 0 }, forUs: MINUTE_US });

  wallUs += 1_000 * DAY_MS;
  assert.equal(store.check({ policy: fastBucket, key: "k", cost: 1 }).retryAfterMs, 60_000);
  assert.equal(store.check({ policy: slowBucket, key: "k", cost: 1 }).retryAfterMs, 3_600_000);
});
