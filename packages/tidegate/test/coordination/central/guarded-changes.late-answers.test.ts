// A store may run a reservation after its timeout, when the failure policy has already answered. What the caller does
// not know about must then be given back.
//
// Each policy is named after its `onStoreFailure`, and allows 10 units an hour. Two nodes share the store, so a share
// is 5. A "hung" store keeps its calls until `thaw()` runs them, and `late` collects their late answers.

import assert from "node:assert/strict";
import { concurrency, type Limiter, type PolicyOptions } from "tidegate";
import { test, vi } from "vitest";
import type { Reservations } from "../../../src/calls/reservations/reservations.ts";
import { settled } from "../../support/manual-timer.ts";
import {
  ANSWERS,
  type GuardedLimiter,
  limits,
  POLICIES,
  startGuardedLimiter,
} from "./guarded-limiter.ts";

const MAX_PERMITS = 4;
const permits = [concurrency({ limit: MAX_PERMITS, ttl: "1m" })];
/** Adds a policy of 4 permits for each failure policy. The share of a node is 2. */
const WITH_PERMITS = {
  ...POLICIES,
  "job-allow": { limits: permits, onStoreFailure: "allow" },
  "job-deny": { limits: permits, onStoreFailure: "deny" },
  "job-share": { limits: permits, onStoreFailure: "share" },
} as const;

/** Returns how many permits of a key are held. */
async function countHeld(limiter: Limiter, request: { policy: string; key: string }) {
  const { remaining } = await limiter.peek({ ...request, cost: 0 });
  return MAX_PERMITS - remaining;
}

/** Makes a call while the store hangs, and lets its timeout pass. Returns the answer of the failure policy. */
async function timeOut<T>({ store, expire }: GuardedLimiter, call: () => Promise<T>): Promise<T> {
  store.set("hung");
  const answer = call();
  await expire();
  return answer;
}

/** Lets the store run the calls that hung. `mode` is its state from then on. */
async function answerLate({ store }: GuardedLimiter, mode: "up" | "down" = "up"): Promise<void> {
  store.set(mode);
  store.thaw();
  await settled();
}

for (const onStoreFailure of ANSWERS) {
  const request = { policy: `job-${onStoreFailure}`, key: "k" };

  test(`${onStoreFailure}: a permit that arrives too late is released`, async () => {
    const guarded = await startGuardedLimiter(WITH_PERMITS);

    const reservation = await timeOut(guarded, () => guarded.limiter.reserve(request));
    assert.notEqual(reservation.source, "store");
    await answerLate(guarded);

    assert.equal(await countHeld(guarded.limiter, request), 0);
    assert.equal(guarded.late.length, 1);
  });

  test(`${onStoreFailure}: a permit that arrives too late stays held if the caller gave its id`, async () => {
    const guarded = await startGuardedLimiter(WITH_PERMITS);

    await timeOut(guarded, () => guarded.limiter.reserve(request, { id: "mine" }));
    await answerLate(guarded);

    assert.equal(await countHeld(guarded.limiter, request), 1);
    assert.equal(guarded.late.length, 1);
  });
}

test("a late permit under the new id of a client is released, and a duplicate is held once", async () => {
  const guarded = await startGuardedLimiter(WITH_PERMITS);
  const { limiter } = guarded;
  const request = { policy: "job-allow", key: "k" };
  // `newId` is an internal hint: an id that a client of the service has generated, and its caller has not chosen.
  const reserve = () => (limiter as Reservations).reserve(request, {}, { newId: "client-id" });

  await timeOut(guarded, reserve);
  await answerLate(guarded);
  assert.equal(await countHeld(limiter, request), 0);

  await Promise.all([reserve(), reserve()]);
  assert.equal(await countHeld(limiter, request), 1);
});

// The replies of a batch to Redis are parsed by the number of parts in each take. If that number changed after the take
// was sent, all calls of the batch would fail.
test("a settlement adds no part to a take that is still in flight", async () => {
  // The plan has a unit of its own, for which a settlement adds a part.
  const plans = { pro: limits.map((limit) => ({ ...limit, unit: "tokens" })) };
  const guarded = await startGuardedLimiter({ share: { ...POLICIES.share, plans } });
  const run = vi.spyOn(guarded.store, "run");

  const reservation = await timeOut(guarded, () =>
    guarded.limiter.reserve({ policy: "share", key: "k" }),
  );
  const settlement = await timeOut(guarded, () => guarded.limiter.settle(reservation, 1));
  assert.equal(settlement.settled, true);

  const [take] = run.mock.calls[0]!;
  assert.equal(take.kind === "take" && take.parts.length, 1);
});

test("if a late permit cannot be released, no caller gets an error", async () => {
  const guarded = await startGuardedLimiter(WITH_PERMITS);

  await timeOut(guarded, () => guarded.limiter.reserve({ policy: "job-deny", key: "k" }));
  await answerLate(guarded, "down");

  assert.equal(guarded.late.length, 1);
  assert.equal(guarded.store.calls.at(-1), "settle");
});

test("a late estimate is given back if the caller was denied, and stays if it was allowed", async () => {
  const guarded = await startGuardedLimiter(WITH_PERMITS);
  const denied = { policy: "deny", key: "k", cost: 3 };
  const allowed = { policy: "allow", key: "k", cost: 3 };
  const usedBy = async (request: typeof denied) => {
    const { limit, remaining } = await guarded.limiter.peek({ ...request, cost: 0 });
    return limit - remaining;
  };

  await timeOut(guarded, () =>
    Promise.all([guarded.limiter.reserve(denied), guarded.limiter.reserve(allowed)]),
  );
  await answerLate(guarded);

  assert.equal(await usedBy(denied), 0);
  assert.equal(await usedBy(allowed), 3);
});

/** Makes a reservation that the fallback answers, and that the store then carries out too late. */
async function reserveTooLate(policy: PolicyOptions, cost: number, id?: string) {
  const guarded = await startGuardedLimiter({ api: { ...policy, onStoreFailure: "local" } });
  const { limiter, store, expire } = guarded;
  const request = { policy: "api", key: "ada", cost };

  store.set("hung");
  const reserving = limiter.reserve(request, { id });
  await expire();
  const reservation = await reserving;
  assert.equal(reservation.source, "fallback");

  store.set("up");
  store.thaw();
  await settled();
  return { limiter, request, reservation };
}

test("local: the true cost reaches a store that has reserved the estimate too late", async () => {
  const { limiter, request, reservation } = await reserveTooLate({ limits }, 1);

  assert.equal((await limiter.settle(reservation, 9)).settled, true);

  assert.partialDeepStrictEqual(await limiter.peek(request), { source: "store", remaining: 1 });
});

test("local: a permit that was retried under its id is released in the store", async () => {
  const policy = { limits: [concurrency({ limit: 1, ttl: "10m" })] };
  const { limiter, request } = await reserveTooLate(policy, 1, "job");
  const retried = await limiter.reserve(request, { id: "job" });
  assert.partialDeepStrictEqual(retried, { source: "store", allowed: true });

  await limiter.settle(retried);

  assert.partialDeepStrictEqual(await limiter.peek(request), { source: "store", allowed: true });
});
