// Cached denials in a limiter: the calls that they save, and the events that end them.

import assert from "node:assert/strict";
import { concurrency, fixedWindow, type Limiter } from "tidegate";
import { test } from "vitest";
import { settled } from "../../support/manual-timer.ts";
import { splitId } from "../../support/split-id.ts";
import { brief, createGuardedLimiter, limits, POLICIES } from "./guarded-limiter.ts";

const HOUR_MS = 3_600_000;
const request = { policy: "allow", key: "k" };

/** Creates a limiter whose store has denied the key once. `newCalls` counts the calls to the store since then. */
async function createDenied() {
  const guarded = createGuardedLimiter();
  await settled();
  await guarded.limiter.check({ ...request, cost: 10 });
  const denied = await guarded.limiter.check(request);
  assert.deepEqual(brief(denied), {
    allowed: false,
    remaining: 0,
    retryAfterMs: HOUR_MS,
    source: "store",
  });

  const callsBefore = guarded.store.calls.length;
  return { ...guarded, newCalls: () => guarded.store.calls.length - callsBefore };
}

test("a denial is requested once, and then answered from memory for 0.9 s", async () => {
  const { limiter, timer, newCalls } = await createDenied();

  for (let time = 0; time < 1_000; time += 1) {
    assert.deepEqual(brief(await limiter.check(request)), {
      allowed: false,
      remaining: 0,
      retryAfterMs: HOUR_MS,
      source: "cache",
    });
  }
  assert.equal(newCalls(), 0);

  await timer.advanceMs(899);
  assert.equal((await limiter.check(request)).retryAfterMs, HOUR_MS - 899);

  const callsBefore = newCalls();
  await timer.advanceMs(1);
  assert.equal((await limiter.check(request)).source, "store");
  assert.equal(newCalls(), callsBefore + 1);
});

test("a denial that has started no block is not cached, so a flood is still blocked", async () => {
  const { limiter } = createGuardedLimiter({ allow: { limits, blockFor: "2h" } });
  await limiter.reserve({ ...request, cost: 10 });

  for (let time = 0; time < 10; time += 1) {
    assert.deepEqual(brief(await limiter.check(request)), {
      allowed: false,
      remaining: 0,
      retryAfterMs: 1_000,
      source: "store",
    });
  }
  assert.equal((await limiter.check(request)).limitName, "blocked");
});

test("a block is answered from memory, and all the time while the store is down", async () => {
  const { limiter, store, timer, goDown } = createGuardedLimiter({
    ...POLICIES,
    login: { limits, blockFor: "2h", onStoreFailure: "local" },
  });
  await settled();
  const login = { policy: "login", key: "k" };
  await limiter.check({ ...login, cost: 10 });
  assert.equal((await limiter.check({ ...login, cost: 2 })).source, "store");

  const callsBefore = store.calls.length;
  for (let time = 0; time < 100; time += 1) {
    const decision = await limiter.check({ ...login, cost: time % 3 });
    assert.partialDeepStrictEqual(decision, { limitName: "blocked", source: "cache" });
  }
  assert.equal(store.calls.length, callsBefore);

  await goDown();
  await timer.advanceMs(600_000);
  for (const cost of [0, 1]) {
    const decision = await limiter.check({ ...login, cost });
    assert.deepEqual(brief(decision), {
      allowed: false,
      remaining: 0,
      retryAfterMs: 2 * HOUR_MS - 600_000,
      source: "cache",
    });
  }

  const other = { policy: "login", key: "other" };
  assert.equal((await limiter.check({ ...other, cost: 10 })).allowed, true, "the whole limit");
  assert.deepEqual(brief(await limiter.check(other)), {
    allowed: false,
    remaining: 0,
    retryAfterMs: 2 * HOUR_MS,
    source: "fallback",
  });
});

test("calls with several parts and reservations are answered from memory too", async () => {
  const { limiter, newCalls } = await createDenied();
  const other = { policy: "deny", key: "other" };

  assert.equal((await limiter.check([other, request])).source, "cache");
  assert.equal((await limiter.reserve(request)).source, "cache");
  assert.equal((await limiter.checkEach([request]))[0]?.source, "cache");
  assert.equal((await limiter.schedule(request, undefined, { maxWait: 0 })).source, "cache");
  assert.equal(newCalls(), 0);
  assert.equal((await limiter.peek(other)).remaining, 10, "nothing was taken of the other");
});

test("peeks, costs of 0 and requests with an id always go to the store while it answers", async () => {
  const { limiter, newCalls } = await createDenied();

  assert.equal((await limiter.peek(request)).source, "store");
  assert.deepEqual(brief(await limiter.check({ ...request, cost: 0 })), {
    allowed: true,
    remaining: 0,
    retryAfterMs: 0,
    source: "store",
  });
  assert.equal((await limiter.check(request, { id: "i" })).source, "store");
  assert.equal((await limiter.reserve(request, { id: "r" })).source, "store");
  assert.equal((await limiter.check([request], { id: "e" })).source, "store");
  assert.equal(newCalls(), 5);
});

test("a repeated answer for an id is old, and is not cached as a denial", async () => {
  const { limiter, timer } = await createDenied();
  const named = { ...request, id: "i" };
  await limiter.check(...splitId(named));
  await limiter.reset(request);
  await timer.advanceMs(1_000);

  assert.deepEqual(brief(await limiter.check(...splitId(named))), {
    allowed: false,
    remaining: 0,
    retryAfterMs: HOUR_MS,
    source: "store",
  });
  assert.deepEqual(brief(await limiter.check(request)), {
    allowed: true,
    remaining: 9,
    retryAfterMs: 0,
    source: "store",
  });
});

const CHANGES: Record<string, (limiter: Limiter) => Promise<unknown>> = {
  reset: (limiter) => limiter.reset(request),
  refund: (limiter) => limiter.refund({ ...request, cost: 2 }),
  settle: (limiter) => limiter.settle({ ...request, id: "r" }, 1),
};

for (const [name, change] of Object.entries(CHANGES)) {
  test(`trap 6: ${name} drops cached denials, including those of requests in flight`, async () => {
    const { limiter, store, timer } = createGuardedLimiter();
    await settled();
    await limiter.reserve({ ...request, cost: 10 }, { id: "r" });
    await limiter.check(request);
    assert.equal((await limiter.check(request)).source, "cache");
    const other = await limiter.check({ ...request, key: "l", cost: 11 });
    assert.equal(other.allowed, false);

    await change(limiter);
    assert.equal((await limiter.check(request)).allowed, true);
    assert.equal((await limiter.check({ ...request, key: "l", cost: 11 })).source, "cache");

    // Uses the key up again, and makes the change while a check is in flight.
    await limiter.check({ ...request, cost: 10 });
    await limiter.reset(request);
    await limiter.reserve({ ...request, cost: 10 }, { id: "r2" });
    await timer.advanceMs(2_000);

    store.set("hung");
    const asked = limiter.check({ ...request, cost: 10 });
    store.set("up");
    const changed =
      name === "settle" ? limiter.settle({ ...request, id: "r2" }, 1) : change(limiter);
    // It is denied as the key stood before: the hung call is done first, and answered last.
    await changed;
    store.thaw();
    await asked;

    assert.equal((await limiter.check(request)).source, "store");
  });
}

test("trap 6: a raised limit applies at once", async () => {
  const { limiter, newCalls } = await createDenied();

  limiter.setPolicy("allow", { limits: [fixedWindow({ limit: 20, window: "1h" })] });
  assert.deepEqual(brief(await limiter.check(request)), {
    allowed: true,
    remaining: 9,
    retryAfterMs: 0,
    source: "store",
  });
  assert.equal(newCalls(), 1);
});

test("while the store is unavailable, a denial applies for its whole time to retry, also for peeks", {
  tags: "long",
}, async () => {
  for (const policy of ["allow", "deny", "local"]) {
    const guarded = createGuardedLimiter();
    await settled();
    await guarded.limiter.check({ policy, key: "k", cost: 10 });
    await guarded.limiter.check({ policy, key: "k", cost: 2 });

    await guarded.goDown();
    await guarded.timer.advanceMs(HOUR_MS - 1);

    const denied = await guarded.limiter.check({ policy, key: "k", cost: 2 });
    assert.deepEqual(
      brief(denied),
      { allowed: false, remaining: 0, retryAfterMs: 1, source: "cache" },
      policy,
    );
    assert.deepEqual(
      brief(await guarded.limiter.peek({ policy, key: "k", cost: 2 })),
      brief(denied),
    );
    assert.notEqual((await guarded.limiter.check({ policy, key: "k" })).source, "cache");

    await guarded.timer.advanceMs(1);
    const after = await guarded.limiter.check({ policy, key: "k", cost: 2 });
    assert.equal(after.allowed, policy !== "deny", "its time is over");
  }
});

test("before a circuit opens, a cached denial applies if the store does not answer", async () => {
  for (const policy of ["allow", "deny", "local"]) {
    const { limiter, store, timer } = createGuardedLimiter();
    await settled();
    await limiter.check({ policy, key: "k", cost: 10 });
    await limiter.check({ policy, key: "k", cost: 2 });
    await timer.advanceMs(10_000);
    store.set("down");

    const request = { policy, key: "k", cost: 2 };
    assert.equal((await limiter.check(request)).source, "cache", policy);
    assert.equal((await limiter.reserve(request)).source, "cache", policy);
    const every = await limiter.check([request, { policy, key: "l" }]);
    assert.partialDeepStrictEqual(every, { allowed: false, source: "cache" }, policy);
  }
});

test("a refund that fails because the store is unavailable keeps the cached denial", async () => {
  const { limiter, goDown } = await createDenied();
  await goDown();

  const down = { code: "STORE_UNAVAILABLE" };
  await assert.rejects(limiter.refund(request), down);
  assert.equal((await limiter.settle({ ...request, id: "r" }, 1)).pending, true);
  await assert.rejects(limiter.reset(request), down);
  assert.equal((await limiter.check(request)).source, "cache");
});

test("a refund without an answer may still be processed, so the cached denial is dropped", async () => {
  const { limiter, store, expire } = await createDenied();

  store.set("hung");
  const refund = assert.rejects(limiter.refund(request), { code: "STORE_UNAVAILABLE" });
  await expire();
  await refund;

  store.thaw();
  store.set("up");
  assert.deepEqual(brief(await limiter.check(request)), {
    allowed: true,
    remaining: 0,
    retryAfterMs: 0,
    source: "store",
  });
});

test("of several cached denials, the longest wait is returned, and a permanent one always", async () => {
  const { limiter, store } = createGuardedLimiter({
    minute: { limits: [fixedWindow({ limit: 1, window: "1m" })] },
    hour: { limits: [fixedWindow({ limit: 1, window: "1h" })] },
    free: { limits: [fixedWindow({ limit: 1, window: "1d" })] },
  });
  const minute = { policy: "minute", key: "k" };
  const hour = { policy: "hour", key: "k" };
  for (const one of [minute, minute, hour, hour]) await limiter.check(one);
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

  const never = await limiter.check([hour, { ...minute, cost: 2 }]);
  assert.partialDeepStrictEqual(never, { policy: "minute", source: "cache", retryAfterMs: null });
  assert.equal(store.calls.length, callsBefore);

  // The cache cannot know that "free" never allows this cost. The cached denial of "hour" would hide that.
  const unknown = await limiter.check([hour, { policy: "free", key: "k", cost: 2 }]);
  assert.partialDeepStrictEqual(unknown, { policy: "free", source: "store", retryAfterMs: null });
});

test("only the part of a list that denied is cached", async () => {
  const { limiter, store } = createGuardedLimiter();
  await settled();
  await limiter.check({ ...request, cost: 10 });
  const other = { policy: "deny", key: "k" };

  assert.equal((await limiter.check([other, request])).policy, "allow");

  const callsBefore = store.calls.length;
  assert.equal((await limiter.check(request)).source, "cache");
  assert.deepEqual(brief(await limiter.check(other)), {
    allowed: true,
    remaining: 9,
    retryAfterMs: 0,
    source: "store",
  });
  assert.equal(store.calls.length, callsBefore + 1);
});

test("requests of shadow policies and for permits always go to the store", async () => {
  const { limiter, store } = createGuardedLimiter({
    shadow: { limits, shadow: true },
    job: { limits: [concurrency({ limit: 1, ttl: "1m" })] },
  });
  await limiter.check({ policy: "shadow", key: "k", cost: 10 });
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
  assert.deepEqual(brief(await ask()), {
    allowed: true,
    remaining: 8,
    retryAfterMs: 0,
    source: "store",
  });
});

test("after a clock step of an hour, the store is called again", async () => {
  for (const stepMs of [-HOUR_MS, HOUR_MS]) {
    const { limiter, clock, newCalls } = await createDenied();

    clock.advanceMs(stepMs);
    assert.equal((await limiter.check(request)).source, "store");
    assert.equal(newCalls(), 1);
  }
});
