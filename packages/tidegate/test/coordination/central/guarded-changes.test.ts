// Reservations, refunds, permits and several keys as one request, through a limiter whose store fails.

import assert from "node:assert/strict";
import { concurrency, type Limiter } from "tidegate";
import { sized } from "tidegate-test-support/size";
import { test, vi } from "vitest";
import type { Reservations } from "../../../src/calls/reservations/reservations.ts";
import { settled } from "../../support/manual-timer.ts";
import { ANSWERS, brief, createGuardedLimiter, limits, POLICIES } from "./guarded-limiter.ts";

const DOWN = { name: "TidegateError", code: "STORE_UNAVAILABLE", transient: true };
const MAX_PERMITS = 4;
const permits = [concurrency({ limit: MAX_PERMITS, ttl: "1m" })];
const WITH_JOBS = {
  ...POLICIES,
  "job-allow": { limits: permits, onStoreFailure: "allow" },
  "job-deny": { limits: permits, onStoreFailure: "deny" },
  "job-share": { limits: permits, onStoreFailure: "share" },
} as const;

/** Calls for which no failure policy can decide. */
const CHANGES: Record<string, (limiter: Limiter, policy: string) => Promise<unknown>> = {
  refund: (limiter, policy) => limiter.refund({ policy, key: "k" }),
  block: (limiter, policy) => limiter.block({ policy, key: "k" }, "1s"),
  reset: (limiter, policy) => limiter.reset({ policy, key: "k" }),
  extend: (limiter, policy) => limiter.extend({ policy: `job-${policy}`, key: "k", id: "p" }),
};

for (const [name, change] of Object.entries(CHANGES)) {
  test(`${name} rejects at the timeout, and at once if the store is known to be unavailable`, async () => {
    for (const answer of ANSWERS) {
      const { limiter, store, timer, expire, goDown } = createGuardedLimiter(WITH_JOBS);
      await settled();

      store.set("hung");
      let rejected = false;
      const asked = change(limiter, answer).catch((error: Error) => {
        rejected = true;
        throw error;
      });
      const outcome = assert.rejects(asked, {
        ...DOWN,
        message:
          "the store gave no answer within the timeout of 50 ms; it may still process the request",
      });
      await timer.advanceMs(49);
      assert.equal(rejected, false);

      await expire();
      await outcome;

      store.thaw();
      await goDown();
      const calls = store.calls.length;
      await assert.rejects(change(limiter, answer), {
        ...DOWN,
        message:
          "the store is unavailable (Redis gave no answer: test); next probe in at most 50 ms",
      });
      assert.equal(store.calls.length, calls);
    }
  });
}

test("an error that reports an unavailable store is passed on with its message", async () => {
  const { limiter, store } = createGuardedLimiter();
  await settled();
  store.set("down");

  const message = "Redis gave no answer: test";
  await assert.rejects(limiter.refund({ policy: "share", key: "k" }), { ...DOWN, message });
  await assert.rejects(limiter.ping(), { ...DOWN, message });
});

test("share: a reservation made in memory is settled there, during and after the outage", async () => {
  const { limiter, store, goDown, comeBack } = createGuardedLimiter();
  await settled();
  await goDown();

  const during = await limiter.reserve({ policy: "share", key: "k", cost: 3 });
  const after = await limiter.reserve({ policy: "share", key: "k", cost: 2 });
  assert.equal(during.source, "fallback");
  assert.equal(after.remaining, 0);

  const settlement = await limiter.settle(during, 1);
  assert.partialDeepStrictEqual(settlement, { settled: true, remaining: 2, source: "fallback" });

  await comeBack();
  const calls = store.calls.length;
  assert.equal((await limiter.settle(after, 1)).settled, true);
  assert.equal(store.calls.length, calls);

  const unknown = await limiter.settle({ policy: "share", key: "k", id: "unknown" }, 1);
  assert.partialDeepStrictEqual(unknown, { settled: false, source: "store" });
});

test("share: a reservation in the store is settled there, after the outage", async () => {
  const { limiter, timer, goDown, comeBack } = createGuardedLimiter();
  await settled();
  const reservation = await limiter.reserve({ policy: "share", key: "k", cost: 8 });

  await goDown();
  assert.equal((await limiter.settle(reservation, 2)).pending, true);

  await comeBack();
  await timer.advanceMs(500);
  assert.equal((await limiter.peek({ policy: "share", key: "k" })).remaining, 8);
});

test("share: a failed reset keeps the counts in memory, and a successful one drops them", async () => {
  const { limiter, store, expire, goDown, comeBack } = createGuardedLimiter();
  await settled();
  const request = { policy: "share", key: "k" };
  const left = async () => (await limiter.peek({ ...request, cost: 0 })).remaining;

  await goDown();
  assert.deepEqual(brief(await limiter.check({ ...request, cost: 5 })), {
    allowed: true,
    remaining: 0,
    retryAfterMs: 0,
    source: "fallback",
  });

  await assert.rejects(limiter.reset(request), DOWN);
  assert.equal(await left(), 0, "the store was known to be down");

  await comeBack();
  store.set("hung");
  const asked = assert.rejects(limiter.reset(request), DOWN);
  await expire();
  await asked;
  store.lose();
  await goDown();
  assert.equal(await left(), 0, "the store did not answer");

  await comeBack();
  await limiter.reset(request);
  await goDown();
  assert.equal(await left(), 5);
});

test("share: permits are this node's share in memory, and are extended and released there", async () => {
  const { limiter, goDown, comeBack } = createGuardedLimiter(WITH_JOBS);
  await settled();
  await goDown();
  const request = { policy: "job-share", key: "k" };

  const [first, second, third] = await Promise.all([
    limiter.reserve(request),
    limiter.reserve(request),
    limiter.reserve(request),
  ]);
  assert.deepEqual([first.allowed, second.allowed, third.allowed], [true, true, false]);
  assert.partialDeepStrictEqual(first, { source: "fallback", ttlMs: 60_000 });

  assert.equal(await limiter.extend(first), true);
  assert.equal((await limiter.settle(first)).settled, true);
  assert.equal((await limiter.reserve(request)).allowed, true);

  await comeBack();
  assert.equal((await limiter.settle(second)).settled, true);
  assert.equal((await limiter.settle(second)).settled, false, "the store does not know it either");
});

test("allow and deny: an uncounted permit has no ttl, and a denial grants none", async () => {
  const { limiter, goDown } = createGuardedLimiter(WITH_JOBS);
  await goDown();

  const open = await limiter.reserve({ policy: "job-allow", key: "k" });
  assert.partialDeepStrictEqual(open, { allowed: true, ttlMs: 0, source: "fail-open" });

  const closed = await limiter.reserve({ policy: "job-deny", key: "k" });
  assert.partialDeepStrictEqual(closed, { allowed: false, source: "fail-closed" });

  const result = await limiter.schedule({ policy: "job-allow", key: "k" }, async () => "done");
  assert.ok(result.allowed && result.value === "done");
});

test("a callback with an uncounted permit is not aborted for a lost permit", async () => {
  const { limiter, goDown, timer } = createGuardedLimiter(WITH_JOBS);
  await goDown();
  const { promise, resolve } = Promise.withResolvers<void>();
  let lost: AbortSignal | undefined;
  const working = limiter.schedule({ policy: "job-allow", key: "k" }, (_permit, signal) => {
    lost = signal;
    return promise;
  });

  await timer.advanceMs(sized(3_600_000, 180_000));
  assert.equal(lost?.aborted, false);

  resolve();
  assert.equal((await working).allowed, true);
});

test("several policies together: each uses its own failure policy, and one denial takes nothing", async () => {
  const { limiter, goDown } = createGuardedLimiter();
  await settled();
  await goDown();
  const part = (policy: string, cost = 1) => ({ policy, key: "k", cost });
  const checkTogether = async (...parts: ReturnType<typeof part>[]) =>
    brief(await limiter.check(parts));

  assert.deepEqual(await checkTogether(part("allow"), part("share", 2)), {
    allowed: true,
    remaining: 3,
    retryAfterMs: 0,
    source: "fallback",
  });
  assert.deepEqual(await checkTogether(part("share"), part("deny")), {
    allowed: false,
    remaining: 0,
    retryAfterMs: 50,
    source: "fail-closed",
  });
  assert.deepEqual(await checkTogether(part("share"), part("allow", 11)), {
    allowed: false,
    remaining: 10,
    retryAfterMs: null,
    source: "fail-open",
  });
  assert.deepEqual(await checkTogether(part("share", 11), part("deny")), {
    allowed: false,
    remaining: 3,
    retryAfterMs: null,
    source: "fallback",
  });
  assert.deepEqual(await checkTogether(part("share", 4)), {
    allowed: false,
    remaining: 3,
    retryAfterMs: 3_600_000,
    source: "fallback",
  });
  assert.equal((await limiter.peek({ policy: "share", key: "k" })).remaining, 3);
});

test("units of a local policy are refunded if another policy denies", async () => {
  const { limiter, goDown, comeBack } = createGuardedLimiter({
    ...POLICIES,
    own: { limits, coordination: "local" },
  });
  await settled();
  await goDown();
  const part = (policy: string) => ({ policy, key: "k" });
  const left = async () => (await limiter.peek({ ...part("own"), cost: 0 })).remaining;

  assert.equal((await limiter.check([part("own"), part("allow")])).allowed, true);
  assert.equal(await left(), 9);

  assert.equal((await limiter.check([part("own"), part("deny")])).allowed, false);
  assert.equal(await left(), 9);

  await limiter.check({ ...part("own"), cost: 9 });
  assert.equal((await limiter.check([part("own"), part("share")])).allowed, false);
  const share = await limiter.peek({ ...part("share"), cost: 0 });
  assert.partialDeepStrictEqual(share, { remaining: 5, source: "fallback" });

  await comeBack();
  assert.equal((await limiter.check([part("own"), part("share")])).allowed, false);
  assert.equal((await limiter.peek({ ...part("share"), cost: 0 })).remaining, 10);
});

test("a permit in memory is released if its caller has aborted", async () => {
  const { limiter, goDown } = createGuardedLimiter(WITH_JOBS);
  await settled();
  await goDown();

  const gone = new AbortController();
  const asked = limiter.reserve({ policy: "job-share", key: "k" }, { signal: gone.signal });
  gone.abort(new Error("gone"));

  await assert.rejects(asked, /gone/);
  await settled();
  assert.equal((await limiter.peek({ policy: "job-share", key: "k" })).remaining, 2);
});

for (const answer of ANSWERS) {
  test(`${answer}: a permit that arrives too late is released, unless the caller gave its id`, async () => {
    const { limiter, store, expire, late } = createGuardedLimiter(WITH_JOBS);
    await settled();
    const request = { policy: `job-${answer}`, key: "k" };
    const heldPermits = async () =>
      MAX_PERMITS - (await limiter.peek({ ...request, cost: 0 })).remaining;

    store.set("hung");
    const nameless = limiter.reserve(request);
    await expire();
    assert.notEqual((await nameless).source, "store");

    store.set("up");
    store.thaw();
    await settled();
    assert.equal(await heldPermits(), 0);
    assert.equal(late.length, 1);

    // Redis may have granted the permit already. It is still held once.
    store.set("hung");
    const named = limiter.reserve(request, { id: "mine" });
    await expire();
    await named;
    store.set("up");
    store.thaw();
    await settled();
    assert.equal(await heldPermits(), 1);
    assert.equal(late.length, 2);
  });
}

test("a late permit under the new id of a client is released, and a duplicate is held once", async () => {
  const { limiter, store, expire } = createGuardedLimiter(WITH_JOBS);
  await settled();
  const request = { policy: "job-allow", key: "k" };
  const reserve = () => (limiter as Reservations).reserve(request, {}, { newId: "drawn" });
  const heldPermits = async () =>
    MAX_PERMITS - (await limiter.peek({ ...request, cost: 0 })).remaining;

  store.set("hung");
  const asked = reserve();
  await expire();
  await asked;

  store.set("up");
  store.thaw();
  await settled();
  assert.equal(await heldPermits(), 0);

  await Promise.all([reserve(), reserve()]);
  assert.equal(await heldPermits(), 1);
});

// Redis's reply is read by the parts of the take. With one more, all calls of its batch would fail.
test("a settlement adds no part to a take that is still in flight", async () => {
  const plans = { pro: limits.map((limit) => ({ ...limit, unit: "tokens" })) };
  const policies = { share: { ...POLICIES.share, plans } };
  const { limiter, store, expire } = createGuardedLimiter(policies);
  await settled();
  const run = vi.spyOn(store, "run");

  store.set("hung");
  const asked = limiter.reserve({ policy: "share", key: "k" });
  await expire();

  assert.equal((await limiter.settle(await asked, 1)).settled, true);
  const [take] = run.mock.calls[0]!;
  assert.equal(take.kind === "take" && take.parts.length, 1);
});

test("if a late permit cannot be released, no caller gets an error", async () => {
  const { limiter, store, expire, late } = createGuardedLimiter(WITH_JOBS);
  await settled();
  store.set("hung");
  const asked = limiter.reserve({ policy: "job-deny", key: "k" });
  await expire();
  await asked;

  store.set("down");
  store.thaw();
  await settled();

  assert.equal(late.length, 1);
  assert.equal(store.calls.at(-1), "settle");
});

test("a late estimate is given back if the caller was denied, and stays if it was allowed", async () => {
  const { limiter, store, expire } = createGuardedLimiter(WITH_JOBS);
  await settled();
  const requests = ["deny", "allow"].map((policy) => ({ policy, key: "k", cost: 3 }));

  store.set("hung");
  const asked = Promise.all(requests.map((request) => limiter.reserve(request)));
  await expire();
  await asked;

  store.set("up");
  store.thaw();
  await settled();

  const [usedIfDenied, usedIfAllowed] = await Promise.all(
    requests.map(async (request) => {
      const { limit, remaining } = await limiter.peek({ ...request, cost: 0 });
      return limit - remaining;
    }),
  );
  assert.equal(usedIfDenied, 0);
  assert.equal(usedIfAllowed, 3);
});

test("a list of share and other policies is settled in the fallback memory", async () => {
  const { limiter, goDown } = createGuardedLimiter(WITH_JOBS);
  await goDown();
  const requests = ["allow", "share", "job-share"].map((policy) => ({ policy, key: "m", cost: 2 }));
  const reservation = await limiter.reserve(requests);

  assert.equal(await limiter.extend(reservation), true);
  const { settled: isSettled, parts } = await limiter.settle(reservation, 1);
  const used = parts!.map((one) => one!.limit - one!.remaining);
  assert.equal(isSettled, true);
  assert.deepEqual(used, [0, 1, 0]);
});
