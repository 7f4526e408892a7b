// The memory store keeps a record of each reservation and of each check with an id, so that a repetition is not charged
// again. Records may take half of `maxBytes`. If that is full, expired and finished ones are dropped first.

import assert from "node:assert/strict";
import { test } from "vitest";
import { createBounded, hourly, remainingOf } from "./bounded-store.ts";

const LIMIT = 1_000;
/** What the store counts for a record with one short key and a short id. */
const RECORD_BYTES = 264;
const ANN = { policy: "api", key: "a" };

function setUp({ roomForRecords }: { roomForRecords: number }) {
  const maxBytes = 2 * roomForRecords * RECORD_BYTES;
  const bounded = createBounded({ api: { limits: hourly(LIMIT) } }, { maxBytes });
  const { limiter } = bounded;
  const checkId = (id: number) => limiter.check(ANN, { id: `${id}` });
  return {
    ...bounded,
    checkId,
    async checkIds({ from, below }: { from: number; below: number }) {
      for (let id = from; id < below; id += 1) await checkId(id);
    },
    used: async () => LIMIT - (await remainingOf(limiter, ANN)),
  };
}

test("if there is no room, the record that ends first is dropped, with one warning", async () => {
  const estimate = 50;
  // Ten records fit, even if some are a little longer.
  const { limiter, checkId, checkIds, used, warningCodes } = setUp({ roomForRecords: 10.5 });
  const options = { id: "reservation", ttl: "30s" } as const;
  const reservation = await limiter.reserve({ ...ANN, cost: estimate }, options);
  await checkIds({ from: 0, below: 9 });
  await checkId(0);
  assert.equal(await used(), estimate + 9, "all ten are remembered");
  assert.deepEqual(warningCodes, []);

  await checkId(9);
  await checkId(0);
  assert.equal(await used(), estimate + 10, "the new id has pushed out only the reservation");
  const settlement = await limiter.settle(reservation, 0);
  assert.partialDeepStrictEqual(settlement, { settled: false, remaining: LIMIT - estimate - 10 });

  await checkIds({ from: 10, below: 20 });
  await checkId(0);
  assert.equal(await used(), estimate + 20 + 1, "the id 0 has been dropped, and is charged again");
  assert.deepEqual(warningCodes, ["TIDEGATE_MEMORY_FULL"]);
});

test("settled reservations and denials make room for an open reservation and an id, without a warning", async () => {
  const { limiter, checkId, used, warningCodes } = setUp({ roomForRecords: 10.5 });
  const open = await limiter.reserve({ ...ANN, cost: 50 });
  await checkId(0);

  for (let round = 0; round < 30; round += 1) {
    await limiter.settle(await limiter.reserve({ ...ANN, cost: 5 }), 0);
    const denial = await limiter.check({ ...ANN, cost: LIMIT }, { id: `denied-${round}` });
    assert.equal(denial.allowed, false);
  }

  await checkId(0);
  assert.equal((await limiter.settle(open, 7)).settled, true);
  assert.equal(await used(), 7 + 1);
  assert.deepEqual(warningCodes, []);
});

test("expired ids and abandoned reservations make room for an older open one, without a warning", async () => {
  const { limiter, clock, checkIds, warningCodes } = setUp({ roomForRecords: 10.5 });
  for (let count = 0; count < 3; count += 1) await limiter.reserve(ANN, { ttl: "1s" });
  const open = await limiter.reserve({ ...ANN, cost: 50 }, { ttl: "30m" });

  for (let from = 0; from < 40; from += 8) {
    clock.advanceMs(61_000);
    await checkIds({ from, below: from + 8 });
  }

  assert.equal((await limiter.settle(open, 7)).settled, true);
  assert.deepEqual(warningCodes, []);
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
