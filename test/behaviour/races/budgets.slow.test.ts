// Eight processes reserve seven budgets at once, in several units and with permits, and settle them. Some are killed
// meanwhile, and others repeat their calls.
//
// The fleet is those processes, each at a position. In a round, race() repeats an action in many lanes of each, and
// kills a few of them unless `kills` is 0. insist() repeats a call on other processes until one answers. Afterwards,
// each limit must have charged exactly the sum of the settled costs.
// @module-tag release

import assert from "node:assert/strict";
import { type Fleet, insist, startFleet } from "tidegate-test-support/fleet";
import { type Round, race, runRounds } from "tidegate-test-support/race";
import { startRedis, startRedisCluster, withoutRedis } from "tidegate-test-support/redis-server";
import type { SeededRandom } from "tidegate-test-support/seeded-random";
import { test } from "vitest";
import { BUDGETS } from "./policies.ts";

const CALLS_PER_ROUND = 5_000;
/** After this many reservations the keys change to ones that have room. */
const RESERVATIONS_EACH = 400;

type Usage = { input: number; output: number; microdollars: number };

type Spent = Usage & { requests: number };

const NOTHING_SPENT: Spent = { requests: 0, input: 0, output: 0, microdollars: 0 };

const MAX_ESTIMATE: Usage = { input: 20, output: 40, microdollars: 100 };

const drawUpTo = (random: SeededRandom, { input, output, microdollars }: Usage) => ({
  input: random.between(1, input),
  output: random.between(1, output),
  microdollars: random.between(1, microdollars),
});

/** Returns the settled cost by "policy key", and how many reservations were denied. */
async function raceBudgets(fleet: Fleet, round: Round) {
  const sums = new Map<string, Spent>();
  let reservationCount = 0;
  let denied = 0;
  await race(fleet, round, async (random, position) => {
    const id = `${round.seed}-${reservationCount++}`;
    const org = `${round.seed}-${Math.floor(reservationCount / RESERVATIONS_EACH)}`;
    const cost = drawUpTo(random, MAX_ESTIMATE);
    const requests = [
      { policy: "ai-user", key: `${org}-${random.below(4)}`, cost },
      { policy: "ai-org", key: org, cost },
    ];

    const reservation = await insist(position, (worker) =>
      fleet.call(worker, "reserve", requests, { id, ttl: "10m" }),
    );
    if (!reservation.allowed) {
      denied += 1;
      return;
    }

    const used = drawUpTo(random, cost);
    // Two processes settle it at the same time.
    const settle = (firstWorker: number) =>
      insist(firstWorker, (worker) => fleet.call(worker, "settle", reservation, used));
    const settlements = await Promise.all([settle(position), settle(position + 3)]);
    for (const { settled } of settlements) assert.ok(settled);

    for (const { policy, key } of requests) {
      const sum = sums.get(`${policy} ${key}`) ?? { ...NOTHING_SPENT };
      sum.requests += 1;
      for (const unit of ["input", "output", "microdollars"] as const) sum[unit] += used[unit];
      sums.set(`${policy} ${key}`, sum);
    }
  });
  return { sums, denied };
}

/** Compares each limit of each key with what its callers have settled. */
async function assertCharged(fleet: Fleet, sums: ReadonlyMap<string, Spent>): Promise<void> {
  for (const [name, sum] of sums) {
    const [policy, key] = name.split(" ") as [keyof typeof BUDGETS, string];
    const { limits } = await fleet.call(0, "peek", { policy, key, cost: 0 });
    assert.equal(limits.length, BUDGETS[policy].limits.length);
    for (const { name: limitName, unit = "requests", limit, remaining } of limits) {
      // Settling releases the permits.
      const expected = limitName === "streams" ? 0 : sum[unit as keyof typeof sum];
      assert.equal(limit - remaining, expected, `${limitName} of ${name}`);
    }
  }
}

for (const store of ["one Redis", "a Cluster"]) {
  test(`no budget is over its limit, and each cost is charged once, to the unit, in ${store}`, {
    skip: withoutRedis,
  }, async (t) => {
    const redis = store === "a Cluster" ? await startRedisCluster() : await startRedis();
    const fleet = await startFleet(redis);
    t.onTestFinished(() => fleet.stop().then(() => redis.stop()));

    await runRounds(fleet, CALLS_PER_ROUND, async (round) => {
      const { sums, denied } = await raceBudgets(fleet, round);

      assert.ok(denied > 0 && sums.size > 0, `${denied} denials, ${sums.size} keys`);
      await assertCharged(fleet, sums);
    });
  });
}
