// The limiter caches the denials of a shared store, so that a key under attack causes few calls. A cached denial
// answers for 0.9 s while the store is available, and until its time to retry during an outage. The `source` of a
// decision shows who has answered: "store" or "cache".
//
// Unless a test sets its own, each policy allows 10 units an hour and is named after its `onStoreFailure`. The clock
// starts at a whole hour. A "hung" store keeps its calls until `thaw()` runs them or `lose()` rejects them.

import assert from "node:assert/strict";
import { concurrency, fixedWindow, type Limiter } from "tidegate";
import { test } from "vitest";
import { settled } from "../../support/manual-timer.ts";
import {
  allowedBy,
  brief,
  createGuardedLimiter,
  deniedBy,
  limits,
  POLICIES,
  startGuardedLimiter,
} from "./guarded-limiter.ts";

const HOUR_MS = 3_600_000;
const TEN_MINUTES_MS = 600_000;
const LIMIT = 10;
/** How long a cached denial answers while the store is available. */
const FRESH_MS = 900;
const request = { policy: "allow", key: "k" };

/** Creates a limiter whose store has denied the key once. `newCalls` counts the calls to the store since then. */
async function createWithCachedDenial() {
  const guarded = await startGuardedLimiter();
  await guarded.limiter.check({ ...request, cost: LIMIT });
  const denied = await guarded.limiter.check(request);
  assert.deepEqual(brief(denied), deniedBy("store", { remaining: 0, retryAfterMs: HOUR_MS }));

  const callsBefore = guarded.store.calls.length;
  return { ...guarded, newCalls: () => guarded.store.calls.length - callsBefore };
}

// Which calls the cache answers

test("a denial is requested once, and then answered from memory for 0.9 s", async () => {
  const { limiter, timer, newCalls } = await createWithCachedDenial();

  for (let time = 0; time < 1_000; time += 1) {
    assert.deepEqual(
      brief(await limiter.check(request)),
      deniedBy("cache", { remaining: 0, retryAfterMs: HOUR_MS }),
    );
  }
  assert.equal(newCalls(), 0);

  await timer.advanceMs(FRESH_MS - 1);
  assert.equal((await limiter.check(request)).retryAfterMs, HOUR_MS - (FRESH_MS - 1));

  const callsBefore = newCalls();
  await timer.advanceMs(1);
  assert.equal((await limiter.check(request)).source, "store");
  assert.equal(newCalls(), callsBefore + 1);
});

test("a denial that has started no block is not cached, so a flood is still blocked", async () => {
  const { limiter } = createGuardedLimiter({ allow: { limits, blockFor: "2h" } });

  // A reservation may still give its units back. So the first ten denials suggest a second, and start no block.
  await limiter.reserve({ ...request, cost: LIMIT });

  for (let time = 0; time < 10; time += 1) {
    assert.deepEqual(
      brief(await limiter.check(request)),
      deniedBy("store", { remaining: 0, retryAfterMs: 1_000 }),
    );
  }
  assert.equal((await limiter.check(request)).limitName, "blocked");
});

test("a block is answered from memory, and all the time while the store is down", async () => {
  const { limiter, store, timer, goDown } = await startGuardedLimiter({
    ...POLICIES,
    login: { limits, blockFor: "2h", onStoreFailure: "local" },
  });
  const login = { policy: "login", key: "k" };
  await limiter.check({ ...login, cost: LIMIT });
  assert.equal((await limiter.check({ ...login, cost: 2 })).source, "store");

  const callsBefore = store.calls.length;
  for (let time = 0; time < 100; time += 1) {
    const decision = await limiter.check({ ...login, cost: time % 3 });
    assert.partialDeepStrictEqual(decision, { limitName: "blocked", source: "cache" });
  }
  assert.equal(store.calls.length, callsBefore);

  await goDown();
  await timer.advanceMs(TEN_MINUTES_MS);
  for (const cost of [0, 1]) {
    const decision = await limiter.check({ ...login, cost });
    assert.deepEqual(
      brief(decision),
      deniedBy("cache", { remaining: 0, retryAfterMs: 2 * HOUR_MS - TEN_MINUTES_MS }),
    );
  }

  const other = { policy: "login", key: "other" };
  assert.equal((await limiter.check({ ...other, cost: LIMIT })).allowed, true, "the whole limit");
  assert.deepEqual(
    brief(await limiter.check(other)),
    deniedBy("fallback", { remaining: 0, retryAfterMs: 2 * HOUR_MS }),
  );
});

test("calls with several parts and reservations are answered from memory too", async () => {
  const { limiter, newCalls } = await createWithCachedDenial();
  const other = { policy: "deny", key: "other" };

  assert.equal((await limiter.check([other, request])).source, "cache");
  assert.equal((await limiter.reserve(request)).source, "cache");
  assert.equal((await limiter.checkEach([request]))[0]?.source, "cache");
  assert.equal((await limiter.schedule(request, undefined, { maxWait: 0 })).source, "cache");
  assert.equal(newCalls(), 0);
  assert.equal((await limiter.peek(other)).remaining, 10, "nothing was taken of the other");
});

test("peeks, costs of 0 and requests with an id always go to the store while it answers", async () => {
  const { limiter, newCalls } = await createWithCachedDenial();

  assert.equal((await limiter.peek(request)).source, "store");
  assert.deepEqual(
    brief(await limiter.check({ ...request, cost: 0 })),
    allowedBy("store", { remaining: 0 }),
  );
  assert.equal((await limiter.check(request, { id: "i" })).source, "store");
  assert.equal((await limiter.reserve(request, { id: "r" })).source, "store");
  assert.equal((await limiter.check([request], { id: "e" })).source, "store");
  assert.equal(newCalls(), 5);
});

test("a repeated answer for an id is old, and is not cached as a denial", async () => {
  const { limiter, timer } = await createWithCachedDenial();
  await limiter.check(request, { id: "i" });
  await limiter.reset(request);
  await timer.advanceMs(1_000);

  assert.deepEqual(
    brief(await limiter.check(request, { id: "i" })),
    deniedBy("store", { remaining: 0, retryAfterMs: HOUR_MS }),
  );
  assert.deepEqual(brief(await limiter.check(request)), allowedBy("store", { remaining: 9 }));
});

// Changes that drop a cached denial

/** The calls that give units back. `id` names the reservation that holds them. */
const CHANGES: Record<string, (limiter: Limiter, id: string) => Promise<unknown>> = {
  reset: (limiter) => limiter.reset(request),
  refund: (limiter) => limiter.refund({ ...request, cost: 2 }),
  settle: (limiter, id) => limiter.settle({ ...request, id }, 1),
};

for (const [name, change] of Object.entries(CHANGES)) {
  test(`trap 6: ${name} drops cached denials, including those of requests in flight`, async () => {
    const { limiter, store, timer } = await startGuardedLimiter();
    await limiter.reserve({ ...request, cost: LIMIT }, { id: "r" });
    await limiter.check(request);
    assert.equal((await limiter.check(request)).source, "cache");

    // The cached denial of another key must survive the change.
    const other = await limiter.check({ ...request, key: "l", cost: LIMIT + 1 });
    assert.equal(other.allowed, false);

    await change(limiter, "r");
    assert.equal((await limiter.check(request)).allowed, true);
    assert.equal((await limiter.check({ ...request, key: "l", cost: LIMIT + 1 })).source, "cache");

    // Uses the key up again, and makes the change while a check is in flight.
    await limiter.check({ ...request, cost: LIMIT });
    await limiter.reset(request);
    await limiter.reserve({ ...request, cost: LIMIT }, { id: "r2" });
    await timer.advanceMs(2_000);

    store.set("hung");
    const asked = limiter.check({ ...request, cost: LIMIT });
    await settled();
    const changed = change(limiter, "r2");
    await settled();

    // The store runs the check first, so its denial is out of date when it arrives.
    store.set("up");
    store.thaw();
    assert.equal((await asked).allowed, false);
    await changed;

    assert.equal((await limiter.check(request)).source, "store");

    // This time the change overtakes the check, whose answer arrives after the cache was cleared.
    await limiter.reset(request);
    await limiter.reserve({ ...request, cost: LIMIT }, { id: "r3" });
    await timer.advanceMs(2_000);

    store.set("hung");
    const overtaken = limiter.check({ ...request, cost: LIMIT });
    store.set("up");
    await change(limiter, "r3");
    store.thaw();
    await overtaken;

    assert.equal((await limiter.check(request)).source, "store");
  });
}

test("trap 6: a raised limit applies at once", async () => {
  const { limiter, newCalls } = await createWithCachedDenial();

  // 20 - 10 used - 1 for this check = 9.
  limiter.setPolicy("allow", { limits: [fixedWindow({ limit: 20, window: "1h" })] });
  assert.deepEqual(brief(await limiter.check(request)), allowedBy("store", { remaining: 9 }));
  assert.equal(newCalls(), 1);
});

// In an outage

test("while the store is unavailable, a denial applies for its whole time to retry, also for peeks", {
  tags: "long",
}, async () => {
  for (const policy of ["allow", "deny", "local"]) {
    const guarded = await startGuardedLimiter();
    await guarded.limiter.check({ policy, key: "k", cost: LIMIT });
    await guarded.limiter.check({ policy, key: "k", cost: 2 });

    await guarded.goDown();
    await guarded.timer.advanceMs(HOUR_MS - 1);

    const denied = await guarded.limiter.check({ policy, key: "k", cost: 2 });
    assert.deepEqual(brief(denied), deniedBy("cache", { remaining: 0, retryAfterMs: 1 }), policy);
    assert.deepEqual(
      brief(await guarded.limiter.peek({ policy, key: "k", cost: 2 })),
      brief(denied),
    );

    // The denial was of 2 units, and says nothing about a smaller cost.
    assert.notEqual((await guarded.limiter.check({ policy, key: "k" })).source, "cache");

    await guarded.timer.advanceMs(1);
    const afterWindow = await guarded.limiter.check({ policy, key: "k", cost: 2 });
    assert.equal(afterWindow.allowed, policy !== "deny", "its time is over");
  }
});

test("before a circuit opens, a cached denial applies if the store does not answer", async () => {
  for (const policy of ["allow", "deny", "local"]) {
    const { limiter, store, timer } = await startGuardedLimiter();
    await limiter.check({ policy, key: "k", cost: LIMIT });
    await limiter.check({ policy, key: "k", cost: 2 });
    await timer.advanceMs(10_000);
    store.set("down");

    const request = { policy, key: "k", cost: 2 };
    assert.equal((await limiter.check(request)).source, "cache", policy);
    assert.equal((await limiter.reserve(request)).source, "cache", policy);
    const ofList = await limiter.check([request, { policy, key: "l" }]);
    assert.partialDeepStrictEqual(ofList, { allowed: false, source: "cache" }, policy);
  }
});

test("a refund that fails because the store is unavailable keeps the cached denial", async () => {
  const { limiter, goDown } = await createWithCachedDenial();
  await goDown();

  const down = { code: "STORE_UNAVAILABLE" };
  await assert.rejects(limiter.refund(request), down);
  assert.equal((await limiter.settle({ ...request, id: "r" }, 1)).pending, true);
  await assert.rejects(limiter.reset(request), down);
  assert.equal((await limiter.check(request)).source, "cache");
});

test("a refund without an answer may still be processed, so the cached denial is dropped", async () => {
  const { limiter, store, expire } = await createWithCachedDenial();

  store.set("hung");
  const refund = assert.rejects(limiter.refund(request), { code: "STORE_UNAVAILABLE" });
  await expire();
  await refund;

  store.thaw();
  store.set("up");
  assert.deepEqual(brief(await limiter.check(request)), allowedBy("store", { remaining: 0 }));
});

// Lists

test("of several cached denials, the longest wait is returned, and a permanent one always", async () => {
  const { limiter, store } = createGuardedLimiter({
    minute: { limits: [fixedWindow({ limit: 1, window: "1m" })] },
    hour: { limits: [fixedWindow({ limit: 1, window: "1h" })] },
    free: { limits: [fixedWindow({ limit: 1, window: "1d" })] },
  });
  const minute = { policy: "minute", key: "k" };
  const hour = { policy: "hour", key: "k" };
  for (const asked of [minute, minute, hour, hour]) await limiter.check(asked);
  const callsBefore = store.calls.length;

  for (const requests of [
    [minute, hour],
    [hour, minute],
    [{ policy: "free", key: "k" }, minute, hour],
  ]) {
    const decision = await limiter.check(requests);
    assert.partialDeepStrictEqual(decision, {
      policy: "hour",
      source: "cache",
      retryAfterMs: HOUR_MS,
    });
  }

  const aboveLimit = await limiter.check([hour, { ...minute, cost: 2 }]);
  assert.partialDeepStrictEqual(aboveLimit, {
    policy: "minute",
    source: "cache",
    retryAfterMs: null,
  });
  assert.equal(store.calls.length, callsBefore);

  // The cache cannot know that "free" never allows this cost. The cached denial of "hour" would hide that.
  const unknown = await limiter.check([hour, { policy: "free", key: "k", cost: 2 }]);
  assert.partialDeepStrictEqual(unknown, { policy: "free", source: "store", retryAfterMs: null });
});

test("only the part of a list that denied is cached", async () => {
  const { limiter, store } = await startGuardedLimiter();
  await limiter.check({ ...request, cost: LIMIT });
  const other = { policy: "deny", key: "k" };

  assert.equal((await limiter.check([other, request])).policy, "allow");

  const callsBefore = store.calls.length;
  assert.equal((await limiter.check(request)).source, "cache");
  assert.deepEqual(brief(await limiter.check(other)), allowedBy("store", { remaining: 9 }));
  assert.equal(store.calls.length, callsBefore + 1);
});

// Other reasons to ask the store

test("requests of shadow policies and for permits always go to the store", async () => {
  const { limiter, store } = createGuardedLimiter({
    shadow: { limits, shadow: true },
    job: { limits: [concurrency({ limit: 1, ttl: "1m" })] },
  });
  await limiter.check({ policy: "shadow", key: "k", cost: LIMIT });
  const permit = await limiter.reserve({ policy: "job", key: "k" });

  for (let time = 0; time < 3; time += 1) {
    const shadow = await limiter.check({ policy: "shadow", key: "k" });
    assert.partialDeepStrictEqual(shadow, { allowed: true, shadow: true, source: "store" });
    const denied = await limiter.reserve({ policy: "job", key: "k" });
    assert.partialDeepStrictEqual(denied, { allowed: false, source: "store" });
  }

  await limiter.settle(permit);
  assert.equal((await limiter.reserve({ policy: "job", key: "k" })).allowed, true);
  assert.equal(store.calls.length, 10, "each of the calls above");
});

test("an override that ends leaves no cached denial", async () => {
  // Half a second after the start of the clock.
  const until = Date.UTC(2026, 0, 1) + 500;
  const oneAnHour = [fixedWindow({ limit: 1, window: "1h" })];
  const { limiter, timer } = createGuardedLimiter({
    api: { limits, overrides: [{ key: "k", limits: oneAnHour, until }] },
  });
  const ask = () => limiter.check({ policy: "api", key: "k" });

  assert.equal((await ask()).allowed, true);
  assert.equal((await ask()).source, "store");
  assert.equal((await ask()).source, "cache");

  await timer.advanceMs(500);
  assert.deepEqual(brief(await ask()), allowedBy("store", { remaining: 8 }));
});

test("after a clock step of an hour, the store is called again", async () => {
  for (const stepMs of [-HOUR_MS, HOUR_MS]) {
    const { limiter, clock, newCalls } = await createWithCachedDenial();

    clock.advanceMs(stepMs);
    assert.equal((await limiter.check(request)).source, "store");
    assert.equal(newCalls(), 1);
  }
});
