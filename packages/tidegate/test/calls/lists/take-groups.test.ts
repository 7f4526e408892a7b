// A list of requests is split into groups, one for each store and Cluster slot, which cannot be decided atomically. The
// group with the least room is asked first. If a group denies or fails, the others get their units back.
//
// Each request (`onNode`, `inSlotA`, ...) is in a group of its own. Its key has LIMIT units if it was not charged, and
// CHARGED if it was charged once.
// `store.endings` scripts the next calls of the store: "lost" fails without effect, and "late" after taking effect.

import assert from "node:assert/strict";
import { fixedWindow, tokenBucket } from "tidegate";
import { test, vi } from "vitest";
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

const HOUR_MS = 3_600_000;

// Denials

test("limits of this node and of the store are decided together", async () => {
  const { limiter, remainingOf, store } = createGroupedLimiter();
  const requests = [onNode, inSlotA, inSlotB, inSlotC];

  const decision = await limiter.check(requests);

  assert.partialDeepStrictEqual(decision, { allowed: true, remaining: CHARGED });
  assert.deepEqual(await remainingOf(...requests), [CHARGED, CHARGED, CHARGED, CHARGED]);
  assert.equal(store.works.length, 3, "a piece of work for each slot");
});

test("if a slot denies, all other groups get the units of that call back", async () => {
  const { limiter, remainingOf, drain } = createGroupedLimiter();
  const requests = [onNode, inSlotA, inSlotB, inSlotC];
  const exhausted = { ...inSlotB, key: "b2" };
  await limiter.check(requests);
  await drain(exhausted);

  const denied = await limiter.check([onNode, inSlotA, exhausted, inSlotC]);

  assert.partialDeepStrictEqual(denied, { allowed: false, key: "b2", source: "store" });
  assert.deepEqual(await remainingOf(...requests), [CHARGED, CHARGED, CHARGED, CHARGED]);
});

test("if a limit of this node denies, the store keeps no units of that call", async () => {
  const { limiter, remainingOf, drain } = createGroupedLimiter();
  await limiter.check(inSlotA);
  await drain(onNode);

  const denied = await limiter.check([inSlotA, onNode]);

  assert.partialDeepStrictEqual(denied, { allowed: false, policy: "node", source: "local" });
  assert.deepEqual(await remainingOf(inSlotA), [CHARGED]);
});

for (const call of ["check", "reserve"] as const) {
  test(`${call}: if the group with the least room denies or fails, no other is asked`, async () => {
    const { limiter, drain, store } = createGroupedLimiter({
      larger: { limits: perHour(100) },
      smaller: { limits: perHour(1) },
      soft: { limits: [fixedWindow({ limit: 1, window: "1h", soft: true })] },
    });
    limiter.setPolicy("shadow", { limits: perHour(1), shadow: true });
    const neverFirst = [
      { policy: "larger", key: "b" },
      { policy: "soft", key: "c" },
      { policy: "shadow", key: "d" },
      { policy: "smaller", key: "e", cost: 0 },
    ];

    store.endings.push("lost");
    await assert.rejects(limiter[call]([...neverFirst, inSlotA]), { message: BROKEN });

    await drain(inSlotA);
    const { parts } = await limiter[call]([...neverFirst, inSlotA]);
    assert.deepEqual(
      parts!.map((part) => part?.allowed),
      [...neverFirst.map(() => undefined), false],
    );
    assert.equal(store.works.length, 2);
  });
}

for (const call of ["check", "reserve"] as const) {
  for (const left of [0, 3]) {
    test(`${call}: a flood with ${left} units of its own left keeps nobody from a smaller, shared limit`, async () => {
      const { limiter, remainingOf } = createGroupedLimiter({
        own: { limits: perHour(1_000) },
        shared: { limits: perHour(100) },
      });
      const shared = { policy: "shared", key: "all" };
      const send = async (key: string) =>
        (await limiter[call]([shared, { policy: "own", key }])).allowed;
      await limiter.check({ policy: "own", key: "bot", cost: 1_000 - left });

      const flood = Array.from({ length: 300 }, () => send("bot"));
      const others = Array.from({ length: 30 }, (_, index) => send(`user ${index}`));

      assert.equal((await Promise.all(flood)).filter(Boolean).length, left);
      assert.equal((await Promise.all(others)).filter(Boolean).length, 30);
      assert.deepEqual(await remainingOf(shared), [100 - 30 - left]);
    });
  }
}

test("a denial that this node remembers saves the read", async (t) => {
  const { limiter, store, drain } = createGroupedLimiter();
  await drain(inSlotB);
  await limiter.check(inSlotB);
  await drain(onNode);
  const peek = vi.spyOn(store, "peek");
  t.onTestFinished(() => peek.mockRestore());

  assert.equal((await limiter.reserve([inSlotA, inSlotB])).allowed, false);
  assert.equal((await limiter.check([inSlotA, onNode])).allowed, false);

  assert.equal(peek.mock.calls.length, 0);
  assert.equal(store.works.length, 0);
});

test("if several later groups deny, the decision is the one with the longest wait", async () => {
  const { limiter, clock, drain } = createGroupedLimiter({
    day: { limits: [fixedWindow({ limit: LIMIT, window: "1d" })] },
  });
  const daily = { policy: "day", key: "a" };
  clock.advanceMs(60_000);
  await drain(daily);
  await drain(inSlotB);

  const denied = await limiter.check([inSlotC, inSlotB, daily]);
  assert.partialDeepStrictEqual(denied, { policy: "day", retryAfterMs: 24 * HOUR_MS - 60_000 });

  const impossible = await limiter.check([inSlotC, daily, { ...inSlotB, cost: LIMIT + 1 }]);
  assert.equal(impossible.retryAfterMs, null);
});

// Denials that come so late that a bucket has refilled, and another caller has drained it

test("units that have returned by themselves are not refunded again", async () => {
  const { limiter, clock, remainingOf, drain, delayKey } = createGroupedLimiter();
  const wholeBucket = { policy: "bucket", key: "a", cost: LIMIT };
  const resumeSlotB = delayKey("b");

  const call = limiter.check([wholeBucket, inSlotB]);
  clock.advanceMs(HOUR_MS);
  assert.equal((await limiter.check(wholeBucket)).allowed, true, "the bucket has refilled");
  await drain(inSlotB);
  resumeSlotB();

  assert.equal((await call).allowed, false);
  assert.deepEqual(await remainingOf(wholeBucket), [0]);
});

test("returned units are not refunded again after an earlier refund, although the id has expired", async () => {
  const { limiter, clock, remainingOf, drain, delayKey } = createGroupedLimiter({
    quick: { limits: [tokenBucket({ capacity: LIMIT, refill: `${LIMIT}/s` })], idTtl: "1ms" },
  });
  const wholeBucket = { policy: "quick", key: "a", cost: LIMIT };
  const delayed = { policy: "quick", key: "b" };
  const earlier = await limiter.reserve(wholeBucket, { ttl: "1ms" });
  await limiter.settle(earlier, 0);
  const resumeSlotB = delayKey("b");

  const call = limiter.check([wholeBucket, delayed], { id: "order" });
  clock.advanceMs(1_500);
  assert.equal((await limiter.check(wholeBucket)).allowed, true, "the bucket has refilled");
  await drain(delayed);
  resumeSlotB();

  assert.equal((await call).allowed, false);
  assert.deepEqual(await remainingOf(wholeBucket), [0]);
});

// Failures

for (const { ending, leftInFailedSlot } of [
  { ending: "lost", leftInFailedSlot: LIMIT },
  // The limiter cannot know that the take had an effect, and so does not refund it.
  { ending: "late", leftInFailedSlot: CHARGED },
] as const) {
  test(`if the take of one group is ${ending}, the others are refunded, and the call fails`, async () => {
    const { limiter, remainingOf, store, reported } = createGroupedLimiter();
    store.endings.push("ok", ending);

    await assert.rejects(limiter.check([onNode, inSlotA, inSlotB]), { message: BROKEN });

    assert.deepEqual(await remainingOf(onNode, inSlotA, inSlotB), [LIMIT, LIMIT, leftInFailedSlot]);
    assert.equal(reported.length, 0);
  });
}

test("if the refund fails too, the units stay taken", async () => {
  const { limiter, remainingOf, store } = createGroupedLimiter();
  // The take in slot A succeeds. The take in slot B fails, and so does the refund to A.
  store.endings.push("ok", "lost", "lost");

  await assert.rejects(limiter.check([inSlotA, inSlotB]), { message: BROKEN });

  assert.deepEqual(await remainingOf(inSlotA, inSlotB), [CHARGED, LIMIT]);
});
