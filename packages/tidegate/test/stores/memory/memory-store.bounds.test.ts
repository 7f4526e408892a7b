// The memory store stays within `maxBytes` also for logs, permits, lists of keys, and request ids. If it is full, it
// evicts keys that are not being limited. If there are none, new keys "overflow" into counts that they share. Expired
// keys are swept by later calls, a few at a time.
// Needs its own process: it measures the heap.

import assert from "node:assert/strict";
import {
  concurrency,
  fixedWindow,
  type Limit,
  type Limiter,
  type PolicyOptions,
  slidingLog,
  tokenBucket,
} from "tidegate";
import { InMemory, type InternalTelemetry, wrapStore } from "tidegate/internal";
import { createSeededRandom } from "tidegate-test-support/seeded-random";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { heapUsed } from "../../support/heap-used.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { createTestLimiter } from "../../support/test-limiter.ts";

/** Sizes of a key with a log, of one with a permit, and of a recorded answer with a short key and id, in bytes. */
const LOG_BYTES = 500;
const PERMIT_BYTES = 570;
const RECORD_BYTES = 264;
/** The size of a key of one character under one window. */
const SHORT_KEY_BYTES = 82;

function createBounded(policies: Record<string, PolicyOptions>, maxBytes: number) {
  const clock = createManualClock();
  const store = new InMemory({ clock, maxBytes, random: createSeededRandom(1) });
  const counters = { evicted: 0, overflowed: 0 };
  const telemetry: InternalTelemetry = {
    count(name: string) {
      if (name === "memory_evictions") counters.evicted += 1;
      if (name === "memory_overflow") counters.overflowed += 1;
    },
  };
  return {
    ...createTestLimiter(policies, { clock, store: wrapStore(store), telemetry }),
    store,
    counters,
  };
}

const hourly = (limit: number) => [fixedWindow({ limit, window: "1h" })];
const hourlyLog = (limit: number): Limit[] => [slidingLog({ limit, window: "1h" })];

/** Checks the keys PREFIX0, PREFIX1 and so on under the policy "api", once each. */
async function checkKeys(limiter: Limiter, prefix: string, count: number): Promise<void> {
  for (let index = 0; index < count; index += 1) {
    await limiter.check({ policy: "api", key: `${prefix}${index}` });
  }
}

test("trap 8: logs of many new keys stay within maxBytes", async () => {
  const { limiter, store, counters } = createBounded(
    { api: { limits: hourlyLog(3) } },
    100 * LOG_BYTES,
  );
  await checkKeys(limiter, "k", 5_000);

  assert.ok(store.size >= 98 && store.size <= 102, `${store.size} logs`);
  assert.equal(counters.evicted, 5_000 - store.size);
  assert.equal(counters.overflowed, 0);
});

test("trap 8: logs that grow evict other keys, and stay within maxBytes", async () => {
  const { limiter, clock, store } = createBounded(
    { api: { limits: hourlyLog(100_000) } },
    100 * LOG_BYTES,
  );
  const usedOf = async (key: string) => {
    return 100_000 - (await limiter.peek({ policy: "api", key, cost: 0 })).remaining;
  };
  await checkKeys(limiter, "k", 90);
  // Requests at different times are separate entries of 16 bytes.
  for (let count = 1; count <= 2_000; count += 1) {
    clock.advanceMs(1);
    await limiter.check({ policy: "api", key: "busy" });
    assert.equal(await usedOf("busy"), count);
  }

  assert.ok(store.size < 40, `${store.size} keys beside a log of 32,000 bytes`);
  assert.ok(store.size > 10, `${store.size} keys`);
});

test("a peek at a missing key evicts no other key", async () => {
  const { limiter, store, counters } = createBounded(
    { api: { limits: hourlyLog(3) } },
    100 * LOG_BYTES,
  );
  await checkKeys(limiter, "k", 200);

  const { size } = store;
  const { evicted } = counters;
  for (let index = 0; index < 100; index += 1) {
    const { remaining } = await limiter.peek({ policy: "api", key: `missing${index}` });
    assert.equal(remaining, 3);
  }

  assert.equal(store.size, size);
  assert.equal(counters.evicted, evicted);
});

test("trap 9: a log that denies requests is not dropped", async () => {
  for (const limits of [hourlyLog(3), [...hourlyLog(3), { ...hourly(100)[0]!, name: "hour" }]]) {
    const { limiter, store } = createBounded({ api: { limits } }, 50 * LOG_BYTES);
    const check = (key: string, cost = 1) => limiter.check({ policy: "api", key, cost });
    await check("full", 3);
    await check("denied", 2);
    assert.equal((await check("denied", 2)).allowed, false);

    for (let index = 0; index < sized(20_000); index += 1) await check(`k${index}`);

    assert.equal((await limiter.peek({ policy: "api", key: "full" })).allowed, false);
    assert.equal((await limiter.peek({ policy: "api", key: "denied", cost: 2 })).allowed, false);
    assert.ok(store.size <= 52, `${store.size} logs`);
  }
});

test("trap 9: keys with held permits are kept, and keys without are dropped", async () => {
  const { limiter, clock, store, counters } = createBounded(
    { job: { limits: [concurrency({ limit: 2, ttl: "10m" })] } },
    50 * PERMIT_BYTES,
  );
  const acquire = (key: string) => limiter.reserve({ policy: "job", key });
  const held = await Promise.all(Array.from({ length: 40 }, (_, index) => acquire(`held${index}`)));

  for (let index = 0; index < 5_000; index += 1) {
    await limiter.settle(await acquire(`short${index}`));
  }
  assert.ok(store.size <= 52, `${store.size} keys`);
  for (const permit of held) assert.equal(await limiter.extend(permit), true, permit.key);

  const latecomers = await Promise.all(
    Array.from({ length: 20 }, (_, index) => acquire(`more${index}`)),
  );
  assert.ok(
    latecomers.every(({ allowed }) => allowed),
    "ten have room, and the others share counts",
  );
  assert.ok(counters.overflowed > 0);

  for (const permit of held) assert.equal((await limiter.settle(permit)).settled, true);
  for (const permit of latecomers) await limiter.settle(permit);
  clock.advanceMs(600_000);
  assert.equal((await acquire("late")).allowed, true, "room again");
});

test("trap 8: keys that share a count and are denied take no room from others", async () => {
  const policies = { user: { limits: hourly(10) }, organisation: { limits: hourly(5) } };
  // Room for about 100 of these keys.
  const { limiter, store, counters } = createBounded(policies, 9_400);
  const checkBoth = (user: string, organisation: string) => {
    return limiter.check([
      { policy: "user", key: user },
      { policy: "organisation", key: organisation },
    ]);
  };
  for (let index = 0; index < 100; index += 1) {
    await limiter.check({ policy: "user", key: `known${index}`, cost: 2 });
  }
  await limiter.check({ policy: "organisation", key: "full", cost: 5 });

  for (let index = 0; index < 5_000; index += 1) {
    assert.equal((await checkBoth(`crowd${index}`, "full")).allowed, false);
  }
  assert.ok(counters.evicted <= 2, `${counters.evicted} were forgotten`);
  assert.ok(store.size <= 101);

  for (let index = 0; index < 5_000; index += 1) {
    await checkBoth(`user${index}`, `organisation${index}`);
  }
  assert.ok(store.size <= 110, `${store.size} keys of two policies`);
});

test("the keys of one list do not evict each other", async () => {
  const policies = { user: { limits: hourly(10) }, log: { limits: hourlyLog(10) } };
  for (const keysWithRoom of [1, 2, 3]) {
    // A store takes a new key as long as one byte is free.
    const { limiter, store } = createBounded(policies, SHORT_KEY_BYTES * (keysWithRoom - 1) + 1);
    const requests = ["user", "log"].flatMap((policy) => {
      return ["a", "b", "c"].map((key) => ({ policy, key, cost: 2 }));
    });

    assert.equal((await limiter.check(requests)).allowed, true);
    assert.equal(store.size, 6, "the others share counts");
    for (const { policy, key } of requests.slice(0, keysWithRoom)) {
      const { remaining } = await limiter.peek({ policy, key, cost: 0 });
      assert.equal(remaining, 8, `${policy}:${key} of ${keysWithRoom}`);
    }
  }
});

test("expired keys of both policies of a list are swept", async () => {
  const policies = {
    user: { limits: [fixedWindow({ limit: 5, window: "1s" })] },
    log: { limits: [slidingLog({ limit: 5, window: "1s" })] },
  };
  const { limiter, clock, store } = createBounded(policies, 100_000_000);
  const checkBoth = (key: string) => {
    return limiter.check([
      { policy: "user", key },
      { policy: "log", key },
    ]);
  };
  for (let index = 0; index < 2_000; index += 1) await checkBoth(`old${index}`);
  assert.equal(store.size, 4_000);

  clock.advanceMs(1_000);
  for (let index = 0; index < 2_500; index += 1) await checkBoth(`new${index}`);
  assert.equal(store.size, 5_000, "the old ones of both are gone");
});

test("keys are swept after their limits get another window", async () => {
  const { limiter, clock, store } = createBounded({ api: { limits: hourlyLog(5) } }, 100_000_000);
  await checkKeys(limiter, "old", 1_000);

  limiter.setPolicy("api", { limits: [...hourlyLog(5), { ...hourly(50)[0]!, name: "hour" }] });
  clock.advanceMs(3_600_000);
  await checkKeys(limiter, "new", 2_000);

  assert.equal(store.size, 2_000);
});

test("if there is no room, the oldest id is charged again, and the oldest reservation stays charged", async () => {
  // Records get half of maxBytes, so ten of them fit.
  const { limiter } = createBounded({ api: { limits: hourly(1_000) } }, 2 * 10.5 * RECORD_BYTES);
  const a = { policy: "api", key: "a" };
  const remaining = async () => (await limiter.peek({ ...a, cost: 0 })).remaining;
  const reservation = await limiter.reserve({ ...a, cost: 50 }, { id: "reservation" });
  for (let index = 0; index < 9; index += 1) await limiter.check(a, { id: `${index}` });
  await limiter.check(a, { id: "0" });
  assert.equal(await remaining(), 1_000 - 50 - 9, "all ten are remembered");

  await limiter.check(a, { id: "9" });
  await limiter.check(a, { id: "0" });
  assert.equal(await remaining(), 940, "the new id has pushed out the reservation");
  const settlement = await limiter.settle(reservation, 0);
  assert.equal(settlement.settled, false);
  assert.equal(settlement.remaining, 940);

  for (let index = 10; index < 20; index += 1) await limiter.check(a, { id: `${index}` });
  await limiter.check(a, { id: "0" });
  assert.equal(await remaining(), 940 - 10 - 1, "the id 0 has been dropped, and is charged again");
});

test("an id for several keys takes more room than one for a single key", async () => {
  const { limiter } = createBounded({ api: { limits: hourly(1_000) } }, 2 * 70 * RECORD_BYTES);
  const requests = Array.from({ length: 64 }, (_, index) => ({ policy: "api", key: `k${index}` }));
  const a = { policy: "api", key: "a" };
  for (let index = 0; index < 50; index += 1) await limiter.check(a, { id: `${index}` });

  await limiter.check(requests, { id: "every" });
  await limiter.check(requests, { id: "every" });
  assert.equal((await limiter.peek({ ...requests[63]!, cost: 0 })).remaining, 999);

  await limiter.check(a, { id: "49" });
  assert.equal(
    (await limiter.peek({ ...a, cost: 0 })).remaining,
    950,
    "a recent id is not charged again",
  );

  await limiter.check(a, { id: "13" });
  assert.equal(
    (await limiter.peek({ ...a, cost: 0 })).remaining,
    949,
    "an older id has made room for the list",
  );
});

test("records of reset keys and of reservations are bounded", { tags: "long" }, async () => {
  const limits = [tokenBucket({ capacity: 10, refill: "1/h" })];
  const { limiter } = createBounded({ api: { limits } }, 1_000_000);
  const before = heapUsed();
  for (let index = 0; index < 50_000; index += 1) {
    const key = `${index}`.padEnd(1_000, "x");
    await limiter.reset({ policy: "api", key });
  }
  const grown = heapUsed() - before;
  assert.ok(grown < 10_000_000, `${grown} bytes, where the keys alone are 50 MB`);
});

test("trap 8: request ids of long keys stay within the room of maxBytes", async () => {
  const limits = [tokenBucket({ capacity: 10, refill: "1/h" })];
  const { limiter } = createBounded({ api: { limits } }, 1_000_000);
  const before = heapUsed();
  for (let index = 0; index < 10_000; index += 1) {
    const text = `${index}`.padStart(128, "й");
    await limiter.check({ policy: "api", key: text }, { id: text });
  }
  const grown = heapUsed() - before;
  assert.ok(grown < 5_000_000, `${grown} bytes, where all ids are 25 MB`);
  // This call keeps the limiter from being collected before the heap is measured.
  await limiter.peek({ policy: "api", key: "a" });
});

for (const limits of [
  [fixedWindow({ limit: 2, window: "1s" })],
  [slidingLog({ limit: 2, window: "1s" })],
]) {
  const name = limits[0]!.algorithm;
  test(`trap 8: expired keys release their memory, and others keep their counts: ${name}`, {
    tags: "long",
  }, () => {
    const { limiter, clock, store } = createBounded({ api: { limits } }, 500_000_000);
    const check = (key: string, cost = 1) => limiter.checkNow({ policy: "api", key, cost })!;
    const before = heapUsed();
    for (let index = 0; index < 200_000; index += 1) check(`old${index}`);

    clock.advanceMs(1_000);
    check("used");
    check("full", 2);
    assert.equal(check("full").allowed, false);

    // Each request of a new key sweeps some slots, even if it takes nothing.
    for (let index = 0; index < 200_000 && store.size > 2; index += 1) check("missing", 3);
    const grown = heapUsed() - before;
    assert.ok(grown < 3_000_000, `${grown} bytes for two keys`);
    assert.equal(check("full").allowed, false);
    assert.equal(check("used").remaining, 0);

    for (let index = 0; index < 2_000; index += 1) check(`new${index}`);
    assert.equal(store.size, 2_002);
  });
}

for (const areKeysKnown of [false, true]) {
  test(`own limits of ${areKeysKnown ? "known" : "new"} keys count towards maxBytes`, async () => {
    const { limiter, store } = createBounded({ api: { limits: hourly(10) } }, 100_000);
    const fill = async (limitsOf: (index: number) => PolicyOptions["limits"]) => {
      for (let index = 0; index < 1_000; index += 1) {
        await limiter.check({ policy: "api", key: `k${index}`, limits: limitsOf(index) });
      }
    };
    const plan = hourly(20);

    if (areKeysKnown) await fill(() => plan);
    await fill((index) => hourly(100 + index));
    assert.ok(store.size < 300, `${store.size} keys`);

    for (let round = 0; round < 3; round += 1) await fill(() => plan);
    assert.equal(store.size, 1_000, "a shared list counts once, and an unused one not at all");
  });
}

test("a list rejects different limits for one count", async () => {
  const { limiter } = createBounded({ api: { limits: hourly(10) } }, 100_000);
  const check = (...limits: number[]) =>
    limiter.check(limits.map((limit) => ({ policy: "api", key: "a", limits: hourly(limit) })));
  await assert.rejects(check(1, 100), { code: "INVALID_REQUEST", field: "requests[1].limits" });
  assert.equal((await check(5, 5)).remaining, 3);
});
