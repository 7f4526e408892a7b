// A list of requests is split into groups, one for each store and Cluster slot. Under an id, the whole list can be
// repeated: each group is charged at most once, and refunded at most once.
//
// Each request (`onNode`, `inSlotA`, ...) is in a group of its own. Its key has LIMIT units if it was not charged, and
// CHARGED if it was charged once.
// `store.endings` scripts the next calls of the store: "lost" fails without effect, and "late" after taking effect.

import assert from "node:assert/strict";
import { tokenBucket } from "tidegate";
import { test } from "vitest";
import {
  BROKEN,
  CHARGED,
  createGroupedLimiter,
  inSlotA,
  inSlotB,
  inSlotC,
  LIMIT,
  onNode,
  perHour,
} from "./grouped-limiter.ts";

const WITH_ID = { id: "order" };
const REPETITIONS = 3;

for (const ending of ["lost", "late"] as const) {
  test(`a call with a ${ending} take can be repeated under its id, and is charged once`, async () => {
    const { limiter, remainingOf, store } = createGroupedLimiter();
    const requests = [onNode, inSlotA, inSlotB];
    store.endings.push("ok", ending);
    await assert.rejects(limiter.check(requests, WITH_ID), { message: BROKEN });

    for (let time = 0; time < REPETITIONS; time += 1) {
      const again = await limiter.check(requests, WITH_ID);
      assert.partialDeepStrictEqual(again, { allowed: true, remaining: CHARGED });
    }
    assert.deepEqual(await remainingOf(...requests), [CHARGED, CHARGED, CHARGED]);
  });
}

test("a denial is repeated under its id, and its refund happens once", async () => {
  const { limiter, remainingOf, drain } = createGroupedLimiter();
  await drain(inSlotB);
  assert.equal((await limiter.check([inSlotA, inSlotB], WITH_ID)).allowed, false);

  // From now on, a second refund would show in slot A, and a new decision in slot B.
  await limiter.check({ ...inSlotA, cost: 4 });
  await limiter.reset(inSlotB);

  for (let time = 0; time < REPETITIONS; time += 1) {
    const again = await limiter.check([inSlotA, inSlotB], WITH_ID);
    assert.partialDeepStrictEqual(again, { allowed: false, key: "b" });
  }
  assert.deepEqual(await remainingOf(inSlotA, inSlotB), [LIMIT - 4, LIMIT]);
});

test("a repeated denial is the same, however short its wait", async () => {
  const { limiter, drain, remainingOf } = createGroupedLimiter({
    quick: { limits: [tokenBucket({ capacity: LIMIT, refill: "1000/s" })] },
  });
  const quick = { policy: "quick", key: "b" };
  await drain(quick);

  const first = await limiter.check([inSlotA, quick, inSlotC], WITH_ID);

  assert.partialDeepStrictEqual(first, { allowed: false, key: "b", retryAfterMs: 1 });
  assert.deepEqual(await limiter.check([inSlotC, quick, inSlotA], WITH_ID), first);
  assert.deepEqual(await remainingOf(inSlotA, inSlotC), [LIMIT, LIMIT]);
});

test("a denial of a repeated call refunds the units of the first call", async () => {
  const { limiter, remainingOf, drain, store } = createGroupedLimiter();
  store.endings.push("ok", "lost");
  await assert.rejects(limiter.check([inSlotA, inSlotB], WITH_ID));
  assert.deepEqual(
    await remainingOf(inSlotA, inSlotB),
    [CHARGED, LIMIT],
    "kept for the repetition",
  );

  await drain(inSlotB);
  assert.equal((await limiter.check([inSlotA, inSlotB], WITH_ID)).allowed, false);
  assert.deepEqual(await remainingOf(inSlotA), [LIMIT]);
});

/** Keeps slot B from recording its decisions under the caller's id, until the returned function is called. */
function forgetIdsInSlotB({ store }: ReturnType<typeof createGroupedLimiter>) {
  const originalRun = store.run.bind(store);
  store.run = async (work) => {
    const isForSlotB = work.kind === "take" && work.parts[0]!.key === "b";
    return originalRun(isForSlotB ? { ...work, record: { id: "another id", ttlUs: 1 } } : work);
  };
  return () => {
    store.run = originalRun;
  };
}

test("trap 28: a refunded id stays denied until the time to retry, and is then decided anew", async () => {
  const DENIED_FOR_MS = 10_000;
  const fixture = createGroupedLimiter({ denying: { limits: perHour(LIMIT) } });
  const { limiter, clock, remainingOf, drain } = fixture;
  const denying = { policy: "denying", key: "b" };
  const requests = [inSlotA, { policy: "log", key: "a", cost: 1 }, denying];
  await drain(denying);

  // Like a denial by `onStoreFailure`, this one is not recorded. Only the refunded slot A knows the id.
  const rememberIds = forgetIdsInSlotB(fixture);
  assert.equal((await limiter.check(requests, WITH_ID)).allowed, false);
  assert.deepEqual(await remainingOf(...requests), [LIMIT, LIMIT, 0]);
  rememberIds();

  await limiter.reset(denying);
  clock.advanceMs(1_000);
  const tooEarly = await limiter.check(requests, WITH_ID);
  assert.partialDeepStrictEqual(tooEarly, {
    allowed: false,
    key: "a",
    retryAfterMs: DENIED_FOR_MS - 1_000,
  });
  assert.deepEqual(await remainingOf(...requests), [LIMIT, LIMIT, LIMIT]);

  clock.advanceMs(DENIED_FOR_MS - 1_000);
  for (let time = 0; time < 2; time += 1) {
    assert.equal((await limiter.check(requests, WITH_ID)).allowed, true);
    assert.deepEqual(await remainingOf(...requests), [CHARGED, LIMIT - 1, LIMIT - 1]);
  }
});
