// The memory store's bound: which keys it evicts, which it never evicts, and how it frees their slots.
// Needs its own process: it listens for warnings of the process.

import assert from "node:assert/strict";
import { test } from "node:test";
import v8 from "node:v8";
import { type Clock, fixedWindow, slidingLog, tokenBucket } from "tidegate";
import { InMemory } from "tidegate/internal";
import { createSeededRandom } from "tidegate-test-support/seeded-random";
import { onlyLong, sized } from "tidegate-test-support/size";
import { createPolicy } from "../../../src/policy/policy.ts";
import { defaultMaxBytes } from "../../../src/runtime/system.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { roomFor } from "../../support/room-for.ts";

function createBounded(keys: number, clock: Clock) {
  const told = { evicted: 0, overflowed: 0 };
  const store = new InMemory({ maxBytes: roomFor(keys), clock, random: createSeededRandom(1) });
  store.attach({
    count(name: string) {
      if (name === "memory_evictions") told.evicted += 1;
      if (name === "memory_overflow") told.overflowed += 1;
    },
  });
  return { store, told };
}

const bucket = createPolicy("api", { limits: [tokenBucket({ capacity: 10, refill: "1/m" })] });

test("never takes more than maxBytes", () => {
  const { store, told } = createBounded(100, createManualClock());
  for (let index = 100; index < 1_000; index += 1) store.decide(bucket, `${index}`, 1, true);
  assert.equal(store.size, 100);
  assert.equal(told.evicted, 800);
  for (let index = 0; index < 1_000; index += 1) {
    store.decide(bucket, `${index}`.padEnd(43, "x"), 1, true);
  }
  assert.ok(store.size >= 50 && store.size <= 54, `${store.size} keys with 80 bytes more each`);
  assert.equal(told.overflowed, 0);
});

test("never drops a key that is being limited", () => {
  const { store } = createBounded(100, createManualClock());
  store.decide(bucket, "exhausted", 10, true);
  store.decide(bucket, "denied", 5, true);
  store.decide(bucket, "denied", 6, true);
  store.decide(bucket, "heavy", 9, true);
  for (let index = 0; index < sized(100_000); index += 1)
    store.decide(bucket, `k${index}`, 1, true);
  assert.equal(store.decide(bucket, "exhausted", 1, false).allowed, false);
  assert.equal(store.decide(bucket, "denied", 6, false).allowed, false);
  assert.ok(store.size <= 100);
});

test("drops the key with the least usage, so a flood of new keys evicts itself", () => {
  const { store } = createBounded(1_000, createManualClock());
  for (let index = 0; index < 500; index += 1) store.decide(bucket, `heavy${index}`, 9, true);
  for (let index = 0; index < 20_000; index += 1) store.decide(bucket, `flood${index}`, 1, true);
  let kept = 0;
  for (let index = 0; index < 500; index += 1) {
    if (store.decide(bucket, `heavy${index}`, 2, false).allowed === false) kept += 1;
  }
  assert.ok(kept >= 495, `${kept} of 500: all 16 samples are heavy ones once in 65,536 evictions`);
});

test("trap 9: new keys have room in shared counts if every other key is being limited", {
  skip: onlyLong,
}, () => {
  const clock = createManualClock();
  const { store, told } = createBounded(50, clock);
  for (let index = 10; index < 60; index += 1) store.decide(bucket, `k${index}`, 10, true);
  for (let turn = 1; turn <= 12; turn += 1) {
    assert.equal(store.decide(bucket, "new", 1, true).allowed, turn <= 10, `request ${turn}`);
  }
  assert.deepEqual([told.evicted, told.overflowed, store.size], [0, 12, 51]);
  let allowed = 0;
  for (let index = 0; index < 200_000; index += 1) {
    if (store.decide(bucket, `new${index}`, 10, true).allowed) allowed += 1;
  }
  assert.ok(allowed > 60_000 && allowed <= 65_536, `${allowed} newcomers had all of their limit`);
  assert.ok(store.size <= 50 + 65_536);
  assert.equal(store.decide(bucket, "k17", 1, false).allowed, false);
  clock.advanceMs(600_000);
  assert.equal(store.decide(bucket, "late", 10, true).allowed, true, "room again");
  assert.equal(store.decide(bucket, "later", 10, true).allowed, true, "and each key its own count");
});

test("checks sweep expired keys without a timer", () => {
  const clock = createManualClock();
  const { store } = createBounded(100_000, clock);
  const window = createPolicy("w", { limits: [fixedWindow({ limit: 5, window: "1s" })] });
  for (let index = 0; index < 10_000; index += 1) store.decide(window, `old${index}`, 1, true);
  assert.equal(store.size, 10_000);
  clock.advanceMs(1_000);
  for (let index = 0; index < 5_000; index += 1) store.decide(window, `new${index}`, 1, true);
  assert.equal(store.size, 5_000, "four slots are looked at with every new key");
  clock.advanceMs(1_000);
  for (let index = 0; index < 200_000; index += 1) store.decide(window, "busy", 1, true);
  assert.equal(store.size, 1, "known keys sweep as well");
});

test("peeks and denials of unknown keys take no room", () => {
  const { store } = createBounded(100, createManualClock());
  for (let index = 0; index < 1_000; index += 1) {
    store.decide(bucket, `a${index}`, 1, false);
    store.decide(bucket, `b${index}`, 0, true);
    store.decide(bucket, `c${index}`, 11, true);
  }
  assert.equal(store.size, 0);
});

test("a changed limit keeps the units in use", () => {
  const clock = createManualClock();
  const store = new InMemory({ clock });
  const policy = (capacity: number, refill: string) => {
    return createPolicy("api", { limits: [tokenBucket({ capacity, refill })] });
  };
  store.decide(policy(100, "10/s"), "a", 60, true);
  assert.equal(store.decide(policy(150, "10/s"), "a", 0, true).remaining, 90, "raised");
  assert.equal(store.decide(policy(70, "10/s"), "a", 0, true).remaining, 10, "lowered");
  assert.equal(store.decide(policy(50, "10/s"), "a", 0, true).remaining, 0, "lowered below");
  assert.equal(store.decide(policy(50, "1/s"), "a", 1, true).remaining, 0, "another rate");
  clock.advanceMs(20_000);
  assert.equal(store.decide(policy(50, "1/s"), "a", 0, true).remaining, 20, "30 still in use");
  const window = createPolicy("api", { limits: [fixedWindow({ limit: 100, window: "1h" })] });
  assert.equal(store.decide(window, "a", 1, true).remaining, 99, "another algorithm");
  assert.equal(store.size, 1, "the key is held once");
});

test("unused limit definitions do not accumulate", () => {
  const clock = createManualClock();
  const store = new InMemory({ clock, maxBytes: roomFor(1_000) });
  for (let turn = 1; turn <= 200; turn += 1) {
    const policy = createPolicy("api", {
      limits: [tokenBucket({ capacity: 10, refill: `${turn}/h` })],
    });
    for (let index = 0; index < 50; index += 1) store.decide(policy, `k${turn}.${index}`, 1, true);
    assert.ok(store.size <= 1_000, `${store.size} keys`);
  }
});

test("a long log counts as memory", () => {
  const clock = createManualClock();
  const store = new InMemory({ clock, maxBytes: 100_000, random: createSeededRandom(1) });
  const policy = createPolicy("log", { limits: [slidingLog({ limit: 4_000, window: "1d" })] });
  const check = (key: string) => store.decide(policy, key, 1, true);
  for (let index = 0; index < 1_000; index += 1) check(`k${index}`);
  const { size } = store;
  for (let index = 0; index < 2_100; index += 1) {
    clock.advanceMs(1);
    check("busy");
  }
  for (let index = 0; index < 10; index += 1) check(`new${index}`);
  assert.ok(store.size < size / 2, `${store.size} logs, and ${size} before one took 65,536 bytes`);
});

test("a small heap gets a smaller maximum", (t) => {
  const { heap_size_limit, ...others } = v8.getHeapStatistics();
  assert.ok(defaultMaxBytes() <= 2 ** 27 && defaultMaxBytes() <= heap_size_limit / 8);
  t.mock.method(v8, "getHeapStatistics", () => ({ ...others, heap_size_limit: 2 ** 26 }));
  assert.equal(defaultMaxBytes(), 2 ** 23);
});

test("full memory causes one process warning, unless a telemetry reports it", (t) => {
  const { mock } = t.mock.method(process, "emitWarning", () => undefined);
  for (const count of [() => undefined, undefined]) {
    const store = new InMemory({ clock: createManualClock(), maxBytes: roomFor(10) });
    store.attach({ ...(count === undefined ? {} : { count }) });
    for (let index = 10; index < 40; index += 1) store.decide(bucket, `k${index}`, 10, true);
    if (count !== undefined) assert.equal(mock.callCount(), 0);
  }
  assert.equal(mock.callCount(), 1);
  const [message] = mock.calls[0]!.arguments as unknown as [string];
  assert.match(message, /^Memory is full of rate-limited keys, .* Raise maxBytes/);
});
