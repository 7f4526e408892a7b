// The memory store stays within `maxBytes` also for logs, permits and lists of keys. If it is full, it evicts keys that
// are not being limited. If there are none, new keys "overflow" into counts that they share. "trap N" in a title refers
// to the list of common faults in test/README.md.

import assert from "node:assert/strict";
import { concurrency, fixedWindow, type Limit } from "tidegate";
import { sized } from "tidegate-test-support/size";
import { describe, test } from "vitest";
import { checkKeys, createBounded, hourly, hourlyLog, remainingOf } from "./bounded-store.ts";

/** What the store counts for a key with a short log, with a permit, and with one window and a name of one letter. */
const LOG_BYTES = 500;
const PERMIT_BYTES = 570;
const SHORT_KEY_BYTES = 82;
/** Those sizes vary with the name of a key, so a full store may have this many keys more or fewer. */
const SLACK_KEYS = 2;
/** Far more keys than any store here has room for. */
const FLOOD = 5_000;

describe("a flood of new keys", () => {
  const monthly = [{ algorithm: "calendar-window", limit: 1_000, per: "month" } as const];

  async function flood(limits: Limit[], laterMs: number) {
    const bounded = createBounded({ api: { limits } }, { maxBytes: 200_000 });
    const requests = Array.from({ length: 200 }, (_, index) => ({
      policy: "api",
      key: `customer${index}`,
    }));
    for (const request of requests) await bounded.limiter.check({ ...request, cost: 900 });
    bounded.clock.advanceMs(laterMs);

    await checkKeys(bounded.limiter, { prefix: "k", count: 4 * FLOOD });

    assert.ok(bounded.counters.evicted > 3 * FLOOD);
    return bounded.limiter.usage(requests);
  }

  test.for([monthly, hourly(1_000)])("evicts no key that has used more: %j", async (limit) => {
    const usages = await flood([limit].flat(), 1_000);
    assert.deepEqual(new Set(usages.map(({ limits }) => limits[0]!.used)), new Set([900]));
  });

  test("evicts no key with a closed period", async () => {
    const usages = await flood(monthly, 32 * 86_400_000);
    assert.deepEqual(
      new Set(usages.map(({ closedPeriods }) => closedPeriods?.[0]?.used)),
      new Set([900]),
    );
  });
});

describe("sliding logs", () => {
  const ROOM = 100;
  const createWithLog = (limit: number) =>
    createBounded({ api: { limits: hourlyLog(limit) } }, { maxBytes: ROOM * LOG_BYTES });

  test("trap 8: logs of many new keys stay within maxBytes", async () => {
    const { limiter, store, counters } = createWithLog(3);

    await checkKeys(limiter, { prefix: "k", count: FLOOD });

    assert.ok(Math.abs(store.size - ROOM) <= SLACK_KEYS, `${store.size} logs`);
    assert.deepEqual(counters, { evicted: FLOOD - store.size, overflowed: 0 });
  });

  test("trap 8: logs that grow evict other keys, and stay within maxBytes", async () => {
    const limit = 100_000;
    const { limiter, clock, store } = createWithLog(limit);
    const busy = { policy: "api", key: "busy" };
    await checkKeys(limiter, { prefix: "k", count: 90 });

    // Requests at different times are separate entries of 16 bytes. So this log takes the room of at least 64 keys.
    for (let used = 1; used <= 2_000; used += 1) {
      clock.advanceMs(1);
      await limiter.check(busy);
      assert.equal(await remainingOf(limiter, busy), limit - used);
    }

    assert.ok(store.size < 40, `too few were evicted: ${store.size} keys are left`);
    assert.ok(store.size > 10, `too many were evicted: ${store.size} keys are left`);
  });

  test("a peek at a missing key evicts no other key", async () => {
    const { limiter, store, counters } = createWithLog(3);
    await checkKeys(limiter, { prefix: "k", count: 2 * ROOM });
    const before = { size: store.size, evicted: counters.evicted };

    for (let index = 0; index < ROOM; index += 1) {
      const { remaining } = await limiter.peek({ policy: "api", key: `missing${index}` });
      assert.equal(remaining, 3);
    }

    assert.deepEqual({ size: store.size, evicted: counters.evicted }, before);
  });
});

for (const [name, limits] of Object.entries({
  alone: hourlyLog(3),
  "beside a window": [...hourlyLog(3), fixedWindow({ name: "hour", limit: 100, window: "1h" })],
})) {
  test(`trap 9: a log that denies requests is not dropped: ${name}`, async () => {
    const room = 50;
    const { limiter, store } = createBounded({ api: { limits } }, { maxBytes: room * LOG_BYTES });
    const twoUnits = { policy: "api", key: "denied", cost: 2 };
    await limiter.check({ policy: "api", key: "full", cost: 3 });
    await limiter.check(twoUnits);
    assert.equal((await limiter.check(twoUnits)).allowed, false);

    await checkKeys(limiter, { prefix: "k", count: sized(20_000) });

    assert.equal((await limiter.peek({ policy: "api", key: "full" })).allowed, false);
    assert.equal((await limiter.peek(twoUnits)).allowed, false);
    assert.ok(store.size <= room + SLACK_KEYS, `${store.size} logs`);
  });
}

test("trap 9: keys with held permits are kept, and keys without are dropped", async () => {
  const room = 50;
  const ttlMs = 600_000;
  const { limiter, clock, store, counters } = createBounded(
    { job: { limits: [concurrency({ limit: 2, ttl: `${ttlMs}ms` })] } },
    { maxBytes: room * PERMIT_BYTES },
  );
  const acquire = (key: string) => limiter.reserve({ policy: "job", key });
  const acquireMany = (prefix: string, length: number) =>
    Promise.all(Array.from({ length }, (_, index) => acquire(`${prefix}${index}`)));

  const held = await acquireMany("held", room - 10);
  for (let index = 0; index < FLOOD; index += 1)
    await limiter.settle(await acquire(`short${index}`));
  assert.ok(store.size <= room + SLACK_KEYS, `${store.size} keys`);
  for (const permit of held) assert.equal(await limiter.extend(permit), true, permit.key);

  // Ten of these have room, and the others overflow.
  const latecomers = await acquireMany("more", 20);
  assert.ok(latecomers.every(({ allowed }) => allowed));
  assert.ok(counters.overflowed > 0);

  for (const permit of held) assert.equal((await limiter.settle(permit)).settled, true);
  for (const permit of latecomers) await limiter.settle(permit);
  clock.advanceMs(ttlMs);
  assert.equal((await acquire("late")).allowed, true, "room again");
});

test("trap 8: new keys in denied lists evict next to nothing, and in allowed ones stay bounded", async () => {
  const room = 100;
  const bytesPerKey = 94;
  const { limiter, store, counters } = createBounded(
    { user: { limits: hourly(10) }, organisation: { limits: hourly(5) } },
    { maxBytes: room * bytesPerKey },
  );
  const checkBoth = (keys: { user: string; organisation: string }) =>
    limiter.check([
      { policy: "user", key: keys.user },
      { policy: "organisation", key: keys.organisation },
    ]);
  for (let index = 0; index < room; index += 1) {
    await limiter.check({ policy: "user", key: `known${index}`, cost: 2 });
  }
  await limiter.check({ policy: "organisation", key: "full", cost: 5 });

  for (let index = 0; index < FLOOD; index += 1) {
    assert.equal((await checkBoth({ user: `crowd${index}`, organisation: "full" })).allowed, false);
  }
  assert.ok(counters.evicted <= SLACK_KEYS, `${counters.evicted} were forgotten`);
  assert.ok(store.size <= room + 1);

  for (let index = 0; index < FLOOD; index += 1) {
    await checkBoth({ user: `user${index}`, organisation: `organisation${index}` });
  }
  assert.ok(store.size <= room + room / 10, `${store.size} keys of two policies`);
});

for (const room of [1, 2, 3]) {
  test(`the keys of one list do not evict each other, in a store with room for ${room}`, async () => {
    // A store takes a new key as long as one byte is free.
    const { limiter, store } = createBounded(
      { user: { limits: hourly(10) }, log: { limits: hourlyLog(10) } },
      { maxBytes: SHORT_KEY_BYTES * (room - 1) + 1 },
    );
    const requests = ["user", "log"].flatMap((policy) =>
      ["a", "b", "c"].map((key) => ({ policy, key, cost: 2 })),
    );

    assert.equal((await limiter.check(requests)).allowed, true);

    assert.equal(store.size, requests.length, "the size includes the counts of keys that overflow");
    for (const request of requests.slice(0, room)) {
      assert.equal(await remainingOf(limiter, request), 10 - 2, `${request.policy}:${request.key}`);
    }
  });
}
