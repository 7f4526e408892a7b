// The memory store stays within `maxBytes`. If it is full, it draws 16 keys and evicts the least used, but never one
// that is being limited. If all are, new keys "overflow" into counts that they share. It has no timer, so the checks
// themselves sweep expired keys. Most tests use a bucket of 10 units that regains one a minute.
// Needs its own process: it listens for warnings of the process.

import assert from "node:assert/strict";
import v8 from "node:v8";
import { type Clock, fixedWindow, type Limit, slidingLog, tokenBucket } from "tidegate";
import { InMemory } from "tidegate/internal";
import { createSeededRandom } from "tidegate-test-support/seeded-random";
import { sized } from "tidegate-test-support/size";
import { test, vi } from "vitest";
import { createPolicy } from "../../../src/policy/policy.ts";
import { defaultMaxBytes } from "../../../src/runtime/system.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { roomFor } from "../../support/room-for.ts";

/** The number of counts that keys share if there is no room for their own. */
const SHARED_COUNTS = 65_536;
const MIB = 2 ** 20;

/** Creates a store with room for this many keys. `counters` counts its evictions and overflows. */
function createBounded(keys: number, clock: Clock) {
  const counters = { evicted: 0, overflowed: 0 };
  const store = new InMemory({ maxBytes: roomFor(keys), clock, random: createSeededRandom(1) });
  store.attach({
    count(name: string) {
      if (name === "memory_evictions") counters.evicted += 1;
      if (name === "memory_overflow") counters.overflowed += 1;
    },
  });
  return { store, counters };
}

const bucket = createPolicy("api", { limits: [tokenBucket({ capacity: 10, refill: "1/m" })] });

interface KeySeries {
  readonly policy: typeof bucket;
  readonly prefix: string;
  readonly count: number;
  readonly cost: number;
}

/** Checks the keys PREFIX0, PREFIX1 and so on, once each. */
function checkKeys(store: InMemory, { policy, prefix, count, cost }: KeySeries): void {
  for (let index = 0; index < count; index += 1) {
    store.check({ policy, key: `${prefix}${index}`, cost });
  }
}

test("never takes more than maxBytes", () => {
  const { store, counters } = createBounded(100, createManualClock());
  // 900 keys of three characters, the length that roomFor() assumes.
  for (let index = 100; index < 1_000; index += 1) {
    store.check({ policy: bucket, key: `${index}`, cost: 1 });
  }
  assert.equal(store.size, 100);
  assert.equal(counters.evicted, 900 - 100);

  for (let index = 0; index < 1_000; index += 1) {
    store.check({ policy: bucket, key: `${index}`.padEnd(43, "x"), cost: 1 });
  }
  assert.ok(store.size >= 50 && store.size <= 54, `${store.size} keys with 80 bytes more each`);
  assert.equal(counters.overflowed, 0);
});

test("never drops a key that is being limited", () => {
  const { store } = createBounded(100, createManualClock());
  store.check({ policy: bucket, key: "exhausted", cost: 10 });
  store.check({ policy: bucket, key: "denied", cost: 5 });
  store.check({ policy: bucket, key: "denied", cost: 6 });
  store.check({ policy: bucket, key: "heavy", cost: 9 });

  checkKeys(store, { policy: bucket, prefix: "k", count: sized(100_000), cost: 1 });

  assert.equal(store.peek({ policy: bucket, key: "exhausted", cost: 1 }).allowed, false);
  assert.equal(store.peek({ policy: bucket, key: "denied", cost: 6 }).allowed, false);
  assert.ok(store.size <= 100);
});

test("keeps a denied key that has units left, although all other keys have used more", () => {
  const { store, counters } = createBounded(10, createManualClock());
  store.check({ policy: bucket, key: "ada", cost: 5 });
  store.check({ policy: bucket, key: "ada", cost: 6 });

  checkKeys(store, { policy: bucket, prefix: "k", count: 50, cost: 9 });

  assert.ok(counters.evicted > 0);
  assert.equal(store.peek({ policy: bucket, key: "ada", cost: 0 }).remaining, 5);
});

test("drops the key with the least usage, so a flood of new keys evicts itself", () => {
  const { store } = createBounded(1_000, createManualClock());
  checkKeys(store, { policy: bucket, prefix: "heavy", count: 500, cost: 9 });

  checkKeys(store, { policy: bucket, prefix: "flood", count: 20_000, cost: 1 });

  let kept = 0;
  for (let index = 0; index < 500; index += 1) {
    if (store.peek({ policy: bucket, key: `heavy${index}`, cost: 2 }).allowed === false) kept += 1;
  }
  assert.ok(kept >= 495, `${kept} of 500: all 16 samples are heavy ones once in 65,536 evictions`);
});

test("trap 9: new keys have room in shared counts if every other key is being limited", {
  tags: "release",
}, () => {
  const clock = createManualClock();
  const { store, counters } = createBounded(50, clock);
  for (let index = 10; index < 60; index += 1) {
    store.check({ policy: bucket, key: `k${index}`, cost: 10 });
  }

  const take = (key: string, cost: number) => store.check({ policy: bucket, key, cost }).allowed;
  for (let turn = 1; turn <= 12; turn += 1) {
    assert.equal(take("new", 1), turn <= 10, `request ${turn}`);
  }
  assert.deepEqual(counters, { evicted: 0, overflowed: 12 });
  assert.equal(store.size, 51, "the limited keys and one shared count");

  // Each shared count allows one of these newcomers, and 200,000 of them hit nearly all counts.
  let allowed = 0;
  for (let index = 0; index < 200_000; index += 1) {
    if (take(`new${index}`, 10)) allowed += 1;
  }
  assert.ok(
    allowed > 60_000 && allowed <= SHARED_COUNTS,
    `${allowed} newcomers had all of their limit`,
  );
  assert.ok(store.size <= 50 + SHARED_COUNTS);
  assert.equal(store.peek({ policy: bucket, key: "k17", cost: 1 }).allowed, false);

  clock.advanceMs(10 * 60_000);
  assert.equal(take("late", 10), true, "room again");
  assert.equal(take("later", 10), true, "and each key its own count");
});

test("checks sweep expired keys without a timer", () => {
  const clock = createManualClock();
  const { store } = createBounded(100_000, clock);
  const window = createPolicy("w", { limits: [fixedWindow({ limit: 5, window: "1s" })] });
  checkKeys(store, { policy: window, prefix: "old", count: 10_000, cost: 1 });
  assert.equal(store.size, 10_000);

  clock.advanceMs(1_000);
  checkKeys(store, { policy: window, prefix: "new", count: 5_000, cost: 1 });
  assert.equal(store.size, 5_000, "four slots are looked at with every new key");

  clock.advanceMs(1_000);
  for (let index = 0; index < 200_000; index += 1) {
    store.check({ policy: window, key: "busy", cost: 1 });
  }
  assert.equal(store.size, 1, "known keys sweep as well");
});

test("peeks and denials of unknown keys take no room", () => {
  const { store } = createBounded(100, createManualClock());
  for (let index = 0; index < 1_000; index += 1) {
    store.peek({ policy: bucket, key: `a${index}`, cost: 1 });
    store.check({ policy: bucket, key: `b${index}`, cost: 0 });
    store.check({ policy: bucket, key: `c${index}`, cost: 11 });
  }
  assert.equal(store.size, 0);
});

test("a changed limit keeps the units in use", () => {
  const clock = createManualClock();
  const store = new InMemory({ clock });
  const remainingUnder = (limit: Limit, cost: number) => {
    const policy = createPolicy("api", { limits: [limit] });
    return store.check({ policy, key: "a", cost }).remaining;
  };
  const bucketOf = (capacity: number, refill: string) => tokenBucket({ capacity, refill });
  remainingUnder(bucketOf(100, "10/s"), 60);

  assert.equal(remainingUnder(bucketOf(150, "10/s"), 0), 90, "raised");
  assert.equal(remainingUnder(bucketOf(70, "10/s"), 0), 10, "lowered");
  assert.equal(remainingUnder(bucketOf(50, "10/s"), 0), 0, "lowered below the 60 units in use");
  assert.equal(remainingUnder(bucketOf(50, "1/s"), 1), 0, "another rate");

  clock.advanceMs(20_000);
  assert.equal(remainingUnder(bucketOf(50, "1/s"), 0), 20, "30 still in use");
  const window = fixedWindow({ limit: 100, window: "1h" });
  assert.equal(remainingUnder(window, 1), 99, "another algorithm has a count of its own");
  assert.equal(store.size, 1, "the key is held once");
});

test("unused limit definitions do not accumulate", () => {
  const clock = createManualClock();
  const store = new InMemory({ clock, maxBytes: roomFor(1_000) });
  for (let turn = 1; turn <= 200; turn += 1) {
    const policy = createPolicy("api", {
      limits: [tokenBucket({ capacity: 10, refill: `${turn}/h` })],
    });
    for (let index = 0; index < 50; index += 1) {
      store.check({ policy, key: `k${turn}.${index}`, cost: 1 });
    }
    assert.ok(store.size <= 1_000, `${store.size} keys`);
  }
});

test("a long log counts as memory", () => {
  const clock = createManualClock();
  const store = new InMemory({ clock, maxBytes: 100_000, random: createSeededRandom(1) });
  const policy = createPolicy("log", { limits: [slidingLog({ limit: 4_000, window: "1d" })] });
  const check = (key: string) => store.check({ policy, key, cost: 1 });
  for (let index = 0; index < 1_000; index += 1) check(`k${index}`);
  const { size } = store;

  for (let index = 0; index < 2_100; index += 1) {
    clock.advanceMs(1);
    check("busy");
  }
  for (let index = 0; index < 10; index += 1) check(`new${index}`);

  assert.ok(store.size < size / 2, `${store.size} logs, and ${size} before one took 65,536 bytes`);
});

test("a small heap gets a smaller maximum", () => {
  const { heap_size_limit, ...others } = v8.getHeapStatistics();
  assert.ok(defaultMaxBytes() <= 128 * MIB && defaultMaxBytes() <= heap_size_limit / 8);

  vi.spyOn(v8, "getHeapStatistics").mockImplementation(() => ({
    ...others,
    heap_size_limit: 64 * MIB,
  }));
  assert.equal(defaultMaxBytes(), 8 * MIB, "an eighth of the heap");
});

test("full memory causes one process warning, unless a telemetry reports it", () => {
  const { mock } = vi.spyOn(process, "emitWarning").mockImplementation(() => undefined);
  const overfill = (telemetry: { count?: () => undefined }) => {
    const store = new InMemory({ clock: createManualClock(), maxBytes: roomFor(10) });
    store.attach(telemetry);
    for (let index = 10; index < 40; index += 1) {
      store.check({ policy: bucket, key: `k${index}`, cost: 10 });
    }
  };

  overfill({ count: () => undefined });
  assert.equal(mock.calls.length, 0);

  overfill({});
  assert.equal(mock.calls.length, 1);
  const [message] = mock.calls[0]! as unknown as [string];
  assert.match(message, /^Memory is full of rate-limited keys, .* Raise maxBytes/);
});
