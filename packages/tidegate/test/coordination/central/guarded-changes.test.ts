// Reservations, refunds and permits while the shared store fails. "allow" and "deny" can decide a request, but not a
// change such as a refund, which therefore rejects. "share" refunds, resets and settles in memory.
//
// Unless a test sets its own, each policy allows 10 units an hour and is named after its `onStoreFailure`. Two nodes
// share the store, so a share is 5. The timeout is 50 ms, and the first probe follows 50 ms after `goDown()` has opened
// the circuit. A "hung" store keeps its calls until `thaw()` runs them or `lose()` rejects them.

import assert from "node:assert/strict";
import { concurrency, type Limiter } from "tidegate";
import { resetInStore } from "tidegate/internal/service";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { settled } from "../../support/manual-timer.ts";
import {
  ANSWERS,
  allowedBy,
  brief,
  createGuardedLimiter,
  POLICIES,
  startGuardedLimiter,
} from "./guarded-limiter.ts";

const DOWN = { name: "TidegateError", code: "STORE_UNAVAILABLE", transient: true };
const MAX_PERMITS = 4;
const permits = [concurrency({ limit: MAX_PERMITS, ttl: "1m" })];
/** Adds a policy of 4 permits for each failure policy. The share of a node is 2. */
const WITH_PERMITS = {
  ...POLICIES,
  "job-allow": { limits: permits, onStoreFailure: "allow" },
  "job-deny": { limits: permits, onStoreFailure: "deny" },
  "job-share": { limits: permits, onStoreFailure: "share" },
} as const;

// Changes that need the store

/** Calls for which no failure policy can decide. */
const CHANGES: Record<string, (limiter: Limiter, policy: string) => Promise<unknown>> = {
  refund: (limiter, policy) => limiter.refund({ policy, key: "k" }),
  block: (limiter, policy) => limiter.block({ policy, key: "k" }, "1s"),
  reset: (limiter, policy) => limiter.reset({ policy, key: "k" }),
  extend: (limiter, policy) => limiter.extend({ policy: `job-${policy}`, key: "k", id: "p" }),
};

for (const [name, change] of Object.entries(CHANGES)) {
  const worksInMemory = name === "refund" || name === "reset";
  for (const policy of ANSWERS.filter((answer) => !worksInMemory || answer !== "share")) {
    test(`${policy}: ${name} rejects at the timeout, and at once if the store is known to be unavailable`, async () => {
      const { limiter, store, timer, expire, goDown } = await startGuardedLimiter(WITH_PERMITS);

      store.set("hung");
      let isRejected = false;
      const asked = change(limiter, policy).catch((error: Error) => {
        isRejected = true;
        throw error;
      });
      const outcome = assert.rejects(asked, {
        ...DOWN,
        message:
          "the store gave no answer within the timeout of 50 ms; it may still process the request",
      });
      await timer.advanceMs(49);
      assert.equal(isRejected, false);

      await expire();
      await outcome;

      // With an open circuit, the store is not even called.
      store.thaw();
      await goDown();
      const callsBefore = store.calls.length;
      await assert.rejects(change(limiter, policy), {
        ...DOWN,
        message:
          "the store is unavailable (Redis gave no answer: test); next probe in at most 50 ms",
      });
      assert.equal(store.calls.length, callsBefore);
    });
  }
}

test("an error that reports an unavailable store is passed on with its message", async () => {
  const { limiter, store } = await startGuardedLimiter();
  store.set("down");

  const message = "Redis gave no answer: test";
  await assert.rejects(limiter.refund({ policy: "deny", key: "k" }), { ...DOWN, message });
  await assert.rejects(limiter.ping(), { ...DOWN, message });
});

// Reservations and permits in an outage

test("share: a reservation made in memory is settled there in the outage, and in the store after it", async () => {
  const { limiter, goDown, comeBack } = await startGuardedLimiter();
  await goDown();

  const settledInOutage = await limiter.reserve({ policy: "share", key: "k", cost: 3 });
  const settledAfterOutage = await limiter.reserve({ policy: "share", key: "k", cost: 2 });
  assert.equal(settledInOutage.source, "fallback");
  assert.equal(settledAfterOutage.remaining, 0);

  const settlement = await limiter.settle(settledInOutage, 1);
  assert.partialDeepStrictEqual(settlement, { settled: true, remaining: 2, source: "fallback" });

  await comeBack();
  const laterSettlement = await limiter.settle(settledAfterOutage, 1);
  assert.partialDeepStrictEqual(laterSettlement, {
    settled: true,
    remaining: 8,
    source: "store",
  });

  const unknown = await limiter.settle({ policy: "share", key: "k", id: "unknown" }, 1);
  assert.partialDeepStrictEqual(unknown, { settled: false, source: "store" });
});

test("share: a reservation in the store is settled there, after the outage", async () => {
  const { limiter, timer, goDown, comeBack } = await startGuardedLimiter();
  const reservation = await limiter.reserve({ policy: "share", key: "k", cost: 8 });

  await goDown();
  assert.equal((await limiter.settle(reservation, 2)).pending, true);

  await comeBack();
  await timer.advanceMs(500);
  assert.equal((await limiter.peek({ policy: "share", key: "k" })).remaining, 8);
});

test("share: an operator's failed reset keeps the counts in memory, and a successful one drops them", async () => {
  const { limiter, store, expire, goDown, comeBack } = await startGuardedLimiter();
  const request = { policy: "share", key: "k" };
  const peekRemaining = async () => (await limiter.peek({ ...request, cost: 0 })).remaining;

  await goDown();
  assert.deepEqual(
    brief(await limiter.check({ ...request, cost: 5 })),
    allowedBy("fallback", { remaining: 0 }),
  );

  await assert.rejects(resetInStore(limiter, request), DOWN);
  assert.equal(await peekRemaining(), 0, "the store was known to be down");

  await comeBack();
  store.set("hung");
  const asked = assert.rejects(resetInStore(limiter, request), DOWN);
  await expire();
  await asked;
  store.lose();
  await goDown();
  // The store has got the 5 units meanwhile, and this node's share of the other 5 is 2.
  assert.equal(await peekRemaining(), 2, "the store did not answer");

  await comeBack();
  await limiter.reset(request);
  await goDown();
  assert.equal(await peekRemaining(), 5);
});

test("share: permits are this node's share in memory, and are extended and released there", async () => {
  const { limiter, goDown, comeBack } = await startGuardedLimiter(WITH_PERMITS);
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
  const { limiter, goDown } = createGuardedLimiter(WITH_PERMITS);
  await goDown();

  const failedOpen = await limiter.reserve({ policy: "job-allow", key: "k" });
  assert.partialDeepStrictEqual(failedOpen, { allowed: true, ttlMs: 0, source: "fail-open" });

  const failedClosed = await limiter.reserve({ policy: "job-deny", key: "k" });
  assert.partialDeepStrictEqual(failedClosed, { allowed: false, source: "fail-closed" });

  const result = await limiter.schedule({ policy: "job-allow", key: "k" }, async () => "done");
  assert.ok(result.allowed && result.value === "done");
});

test("a callback with an uncounted permit is not aborted for a lost permit", async () => {
  const { limiter, goDown, timer } = createGuardedLimiter(WITH_PERMITS);
  await goDown();
  const { promise, resolve } = Promise.withResolvers<void>();
  let workSignal: AbortSignal | undefined;
  const working = limiter.schedule({ policy: "job-allow", key: "k" }, (_permit, signal) => {
    workSignal = signal;
    return promise;
  });

  await timer.advanceMs(sized(3_600_000, 180_000));
  assert.equal(workSignal?.aborted, false);

  resolve();
  assert.equal((await working).allowed, true);
});

test("a permit in memory is released if its caller has aborted", async () => {
  const { limiter, goDown } = await startGuardedLimiter(WITH_PERMITS);
  await goDown();

  const gone = new AbortController();
  const asked = limiter.reserve({ policy: "job-share", key: "k" }, { signal: gone.signal });
  gone.abort(new Error("gone"));

  await assert.rejects(asked, /gone/);
  await settled();
  assert.equal((await limiter.peek({ policy: "job-share", key: "k" })).remaining, 2);
});
