// The memory store keeps a record of each reservation and of each check with an id, so that a repetition is not charged
// again. Records may take half of `maxBytes`. If that is full, the oldest ones are dropped.

import assert from "node:assert/strict";
import { test } from "vitest";
import { createBounded, hourly, remainingOf } from "./bounded-store.ts";

const LIMIT = 1_000;
/** What the store counts for a record with one short key and a short id. */
const RECORD_BYTES = 264;
const ANN = { policy: "api", key: "a" };

function setUp({ roomForRecords }: { roomForRecords: number }) {
  const maxBytes = 2 * roomForRecords * RECORD_BYTES;
  const { limiter } = createBounded({ api: { limits: hourly(LIMIT) } }, { maxBytes });
  const checkId = (id: number) => limiter.check(ANN, { id: `${id}` });
  return {
    limiter,
    checkId,
    async checkIds({ from, below }: { from: number; below: number }) {
      for (let id = from; id < below; id += 1) await checkId(id);
    },
    used: async () => LIMIT - (await remainingOf(limiter, ANN)),
  };
}

test("if there is no room, the oldest id is charged again, and the oldest reservation stays charged", async () => {
  const estimate = 50;
  // Ten records fit, even if some are a little longer.
  const { limiter, checkId, checkIds, used } = setUp({ roomForRecords: 10.5 });
  const reservation = await limiter.reserve({ ...ANN, cost: estimate }, { id: "reservation" });
  await checkIds({ from: 0, below: 9 });
  await checkId(0);
  assert.equal(await used(), estimate + 9, "all ten are remembered");

  await checkId(9);
  await checkId(0);
  assert.equal(await used(), estimate + 10, "the new id has pushed out only the reservation");
  const settlement = await limiter.settle(reservation, 0);
  assert.partialDeepStrictEqual(settlement, { settled: false, remaining: LIMIT - estimate - 10 });

  await checkIds({ from: 10, below: 20 });
  await checkId(0);
  assert.equal(await used(), estimate + 20 + 1, "the id 0 has been dropped, and is charged again");
});

test("an id for several keys takes more room than one for a single key", async () => {
  const ids = 50;
  const { limiter, checkId, checkIds, used } = setUp({ roomForRecords: ids + 20 });
  const list = Array.from({ length: 64 }, (_, index) => ({ policy: "api", key: `k${index}` }));
  await checkIds({ from: 0, below: ids });

  await limiter.check(list, { id: "every" });
  await limiter.check(list, { id: "every" });
  assert.equal(await remainingOf(limiter, list.at(-1)!), LIMIT - 1, "the list is remembered");

  await checkId(ids - 1);
  assert.equal(await used(), ids, "the newest id is not charged again");

  const leastDropped = 14;
  await checkId(leastDropped - 1);
  assert.equal(await used(), ids + 1, "the oldest ids have made room for the list");
});
