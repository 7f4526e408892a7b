// A list of requests is split into groups, one for each store and Cluster slot. An id names the whole list. If it is
// reused for other requests, the call is rejected, and no group stays charged.
//
// Each request (`onNode`, `inSlotA`, ...) is in a group of its own. Its key has LIMIT units if it was not charged, and
// CHARGED if it was charged once.
// `store.endings` scripts the next calls of the store: "lost" fails without effect, and "late" after taking effect.

import assert from "node:assert/strict";
import { test } from "vitest";
import {
  CHARGED,
  createGroupedLimiter,
  inSlotA,
  inSlotB,
  inSlotC,
  LIMIT,
  onNode,
} from "./grouped-limiter.ts";

const WITH_ID = { id: "order" };
const ID_REJECTED = { code: "INVALID_REQUEST", field: "id" };

for (const { name, earlier } of [
  { name: "another cost", earlier: { ...inSlotB, cost: 1 } },
  { name: "the same cost", earlier: inSlotB },
]) {
  test(`if one group knows the id from a request with ${name}, the others are refunded`, async () => {
    const { limiter, remainingOf, reported } = createGroupedLimiter();
    const requests = [onNode, inSlotA, inSlotB, inSlotC];
    await limiter.check(earlier, WITH_ID);
    const reportedBefore = reported.length;

    for (let time = 0; time < 3; time += 1) {
      await assert.rejects(limiter.check(requests, WITH_ID), ID_REJECTED);
      assert.deepEqual(await remainingOf(...requests), [LIMIT, LIMIT, LIMIT - earlier.cost, LIMIT]);
    }
    assert.equal(reported.length, reportedBefore);
  });

  test(`an id from a request with ${name} is also rejected if another group denies`, async () => {
    const { limiter, remainingOf, drain } = createGroupedLimiter();
    await limiter.check(earlier, WITH_ID);
    await drain(inSlotC);

    await assert.rejects(limiter.check([inSlotA, inSlotB, inSlotC], WITH_ID), ID_REJECTED);

    assert.deepEqual(await remainingOf(inSlotA), [LIMIT]);
  });
}

for (const { ending, leftInFailedSlot } of [
  { ending: "lost", leftInFailedSlot: LIMIT },
  { ending: "late", leftInFailedSlot: CHARGED },
] as const) {
  test(`a reused id is reported rather than the ${ending} take of another group`, async () => {
    const { limiter, remainingOf, store } = createGroupedLimiter();
    const requests = [inSlotA, inSlotB, inSlotC];
    await limiter.check({ ...inSlotC, cost: 1 }, WITH_ID);
    store.endings.push(ending);

    await assert.rejects(limiter.check(requests, WITH_ID), { code: "INVALID_REQUEST" });

    assert.deepEqual(await remainingOf(...requests), [leftInFailedSlot, LIMIT, LIMIT - 1]);
  });
}

test("an id names its list in any order, but no other list and no part of it", async () => {
  const { limiter, remainingOf } = createGroupedLimiter();
  await limiter.check([onNode, inSlotA, inSlotB], WITH_ID);
  assert.equal((await limiter.check([inSlotB, inSlotA, onNode], WITH_ID)).allowed, true);

  for (const otherList of [
    [onNode, inSlotA],
    [onNode, inSlotA, inSlotC],
    [onNode, inSlotA, inSlotB, inSlotC],
    [onNode, inSlotA, { ...inSlotB, cost: 1 }],
  ]) {
    await assert.rejects(limiter.check(otherList, WITH_ID), ID_REJECTED, JSON.stringify(otherList));
  }
  for (const part of [onNode, inSlotA, inSlotB]) {
    await assert.rejects(limiter.check(part, WITH_ID), ID_REJECTED);
    await assert.rejects(limiter.reserve(part, WITH_ID), ID_REJECTED);
  }
  assert.deepEqual(await remainingOf(onNode, inSlotA, inSlotB, inSlotC), [
    CHARGED,
    CHARGED,
    CHARGED,
    LIMIT,
  ]);

  const settlement = await limiter.settle({ requests: [inSlotB, onNode, inSlotA], ...WITH_ID }, 0);
  assert.equal(settlement.settled, true);
  assert.deepEqual(await remainingOf(onNode, inSlotA, inSlotB), [LIMIT, LIMIT, LIMIT]);
});

test("an id whose units were refunded cannot be reused without a charge", async () => {
  const { limiter, remainingOf, drain } = createGroupedLimiter();
  await drain(inSlotB);
  assert.equal((await limiter.check([inSlotA, inSlotB], WITH_ID)).allowed, false);

  await assert.rejects(limiter.check(inSlotA, WITH_ID), { code: "INVALID_REQUEST" });
  assert.deepEqual(await remainingOf(inSlotA), [LIMIT]);
});

test("the id of a refund cannot be reused for a list", async () => {
  const { limiter, remainingOf, drain } = createGroupedLimiter();
  await drain(inSlotB);
  await limiter.refund(inSlotA, WITH_ID);

  await assert.rejects(limiter.check([inSlotA, inSlotB], WITH_ID), { field: "id" });
  assert.deepEqual(await remainingOf(inSlotA), [LIMIT]);
});

test("no caller's id collides with the id under which the limiter refunds a denied list", async () => {
  // Ids that the limiter might derive from "1". An id has at most 128 characters.
  for (const id of ["1\0back", "back", `${"back".padEnd(127)}1`, "back".padEnd(128)]) {
    const { limiter, remainingOf, drain } = createGroupedLimiter();
    await drain(inSlotB);
    await limiter.refund(inSlotA, { id });

    const decision = await limiter.check([inSlotA, inSlotB], { id: "1" });

    assert.equal(decision.allowed, false);
    assert.deepEqual(await remainingOf(inSlotA), [LIMIT], JSON.stringify(id));
  }
});

test("an open reservation is extended although a settled one in its slot has the same id", async () => {
  const { limiter, clock } = createGroupedLimiter();
  const alsoInSlotA = { ...inSlotA, key: "a2" };
  const open = await limiter.reserve(inSlotA, { ...WITH_ID, ttl: "10s" });
  await limiter.settle(await limiter.reserve(alsoInSlotA, WITH_ID));

  clock.advanceMs(8_000);
  const isExtended = await limiter.extend({ ...WITH_ID, requests: [alsoInSlotA, inSlotA] });
  assert.equal(isExtended, false, "as in Redis, the answer is that of the settled one");

  clock.advanceMs(8_000);
  assert.equal((await limiter.settle(open)).settled, true, "the open one has outlived its 10 s");
});
