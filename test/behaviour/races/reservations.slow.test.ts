// Eight worker processes, the fleet, reserve and settle on one Redis at once. A reservation takes an estimate from a
// limit. Its settlement replaces the estimate by the actual cost, which may put the key into debt. No limit refills
// during a test, so the units in Redis must be the sum of all costs.
//
// The numbered traps are mistakes that test/README.md lists: a check and its increment as two steps (2), a retry that
// is charged twice (4), and units whose holder has crashed (10).
// @module-tag release

import assert from "node:assert/strict";
import { checkAccounts } from "tidegate-test-support/account";
import { eventually } from "tidegate-test-support/eventually";
import { FLEET_SIZE, type Fleet, useFleet } from "tidegate-test-support/fleet";
import { race, runRounds } from "tidegate-test-support/race";
import { type RedisServer, withoutRedis } from "tidegate-test-support/redis-server";
import type { SeededRandom } from "tidegate-test-support/seeded-random";
import { checkEntries, nowMs, unitsInRedis } from "tidegate-test-support/units-in-redis";
import { describe, test } from "vitest";
import { LIMITS } from "./policies.ts";
import { raceReservations, type Workload } from "./reservation-race.ts";

/** How many workers a round kills in the middle of their calls. Each is replaced. */
const KILLS = 3;

const FEW_KEYS: Workload = {
  name: "many units of few keys",
  maxEstimate: 8,
  keyCounts: { estimate: 1, "estimate-log": 1, "estimate-bucket": 1 },
};
const MANY_KEYS: Workload = {
  name: "few units of many keys",
  maxEstimate: 1,
  keyCounts: { "estimate-few": 100 },
};

/** Returns the number of a worker. After the last one, it starts again with the first. */
const workerAt = (index: number) => index % FLEET_SIZE;

describe("reserve and settle, in 8 processes at once", { skip: withoutRedis }, () => {
  let redis: RedisServer;
  let fleet: Fleet;
  useFleet((started) => ({ redis, fleet } = started));

  // The ledger adds up the answers that the workers got. checkAccounts() throws if a key in Redis contradicts it.
  describe("random reservations", () => {
    const CALLS = 5_000;

    for (const workload of [FEW_KEYS, MANY_KEYS]) {
      test(`trap 2: estimates never exceed a limit, and the settled costs add up: ${workload.name}`, async () => {
        await runRounds(fleet, CALLS, async (round) => {
          const ledger = await raceReservations({ fleet, redis }, { ...round, kills: 0 }, workload);

          const { exact: exactKeys, units } = await checkAccounts(ledger, fleet, redis.client);
          assert.equal(exactKeys, ledger.accounts.length, "the sum of each key is exact");
          assert.ok(units > round.calls / 10, `${units} units are too few to prove anything`);
        });
      });
    }

    test("trap 2: processes killed between reserve and settle leave only their reservations", async () => {
      await runRounds(fleet, CALLS, async (round) => {
        const roundWithKills = { ...round, kills: KILLS };
        const ledger = await raceReservations({ fleet, redis }, roundWithKills, FEW_KEYS);

        await checkAccounts(ledger, fleet, redis.client);
      });
    });
  });

  describe("competing settlements", () => {
    const CALLS = 3_000;
    const MAX_ESTIMATE = 50;
    const policy = "shared-id";

    test("trap 4: a reservation settled by several processes at once is settled once", async () => {
      await runRounds(fleet, CALLS, async (round) => {
        const possibleUnitsByKey = new Map<string, number[]>();
        let keyCount = 0;

        await race(fleet, { ...round, kills: KILLS }, async (random, worker) => {
          const key = `${round.seed}-${keyCount}`;
          keyCount += 1;
          possibleUnitsByKey.set(key, await reserveAndSettleInSeveral({ key, worker, random }));
        });

        for (const [key, possible] of possibleUnitsByKey) {
          const units = await unitsInRedis(redis.client, policy, key);
          assert.ok(possible.includes(units), `${units} are in use, not ${possible.join(" or ")}`);
        }
      });
    });

    /** Returns the counts that the key may have afterwards: the cost of any one settlement. */
    async function reserveAndSettleInSeveral(caller: {
      key: string;
      worker: number;
      random: SeededRandom;
    }): Promise<number[]> {
      const { key, worker, random } = caller;
      const estimate = random.between(1, MAX_ESTIMATE);
      const reservation = { policy, key, id: "r", cost: estimate };
      assert.ok((await fleet.call(worker, "reserve", reservation)).allowed);

      const firstSettler = random.below(FLEET_SIZE);
      const costs = drawDistinctCosts(random);
      const settlements = await Promise.allSettled(
        costs.map((cost, index) =>
          fleet.call(workerAt(firstSettler + index), "settle", reservation, cost),
        ),
      );

      const answered = settlements.filter((settlement) => settlement.status === "fulfilled");
      assert.ok(answered.every(({ value }) => value.settled));
      // If all these workers were killed, none may have reached Redis, and the estimate then stays.
      return answered.length === 0 ? [...costs, estimate] : costs;
    }

    /** Draws two to four costs, each from a range of its own, so that the count tells which settlement won. */
    function drawDistinctCosts(random: SeededRandom): number[] {
      const RANGE = 25;
      const length = random.between(2, 4);
      return Array.from({ length }, (_, index) => index * RANGE + random.below(RANGE));
    }
  });

  describe("settlements above their estimates", () => {
    const ESTIMATE = 5;
    const key = "in-debt";
    /** Two to four times the estimate. */
    const actualCost = (index: number) => 2 * ESTIMATE + (index % (2 * ESTIMATE + 1));

    const CASES = [
      { policy: "estimate", rule: "a fixed window counts all of it", maxUnits: Infinity },
      { policy: "estimate-log", rule: "a sliding log counts all of it", maxUnits: Infinity },
      {
        policy: "estimate-bucket",
        rule: "a bucket owes one capacity at most",
        maxUnits: 2 * LIMITS["estimate-bucket"],
      },
    ] as const;

    for (const { policy, rule, maxUnits } of CASES) {
      test(`concurrent settlements put a key into debt, and ${rule}`, async () => {
        const reservations = await reserveWholeLimit(policy);

        // Each is settled by another worker than the one that reserved it.
        await Promise.all(
          reservations.map((reservation, index) =>
            fleet.call(workerAt(index + 1), "settle", reservation, actualCost(index)),
          ),
        );

        const spent = reservations.reduce((sum, _, index) => sum + actualCost(index), 0);
        const expectedUnits = Math.min(spent, maxUnits);
        assert.equal(await unitsInRedis(redis.client, policy, key), expectedUnits);
        await checkEntries(redis.client, policy, key);

        const { allowed, remaining } = await fleet.call(0, "reserve", { policy, key });
        assert.deepEqual({ allowed, remaining }, { allowed: false, remaining: 0 });

        const { settled } = await fleet.call(1, "settle", reservations[0]!, 0);
        assert.ok(settled, "a second settlement changes nothing");
        assert.equal(await unitsInRedis(redis.client, policy, key), expectedUnits);
      });
    }

    async function reserveWholeLimit(policy: keyof typeof LIMITS) {
      const length = Math.floor(LIMITS[policy] / ESTIMATE);
      const reservations = Array.from({ length }, (_, index) => {
        return { policy, key, id: `r${index}`, cost: ESTIMATE };
      });
      const decisions = await Promise.all(
        reservations.map((request, index) => fleet.call(workerAt(index), "reserve", request)),
      );
      assert.ok(decisions.every(({ allowed }) => allowed));
      return reservations;
    }
  });

  test("trap 10: an expired reservation of a killed process counts in full until it is settled, once", async () => {
    const TTL_MS = 500;
    const ESTIMATE = 10;
    const [policy, key] = ["shared-id", "abandoned"] as const;
    const reservations = await Promise.all(
      Array.from({ length: FLEET_SIZE }, (_, worker) =>
        fleet.call(worker, "reserve", { policy, key, cost: ESTIMATE, ttl: `${TTL_MS}ms` }),
      ),
    );
    const allExpiredAtMs = (await nowMs(redis.client)) + TTL_MS;

    await Promise.all([fleet.kill(0), fleet.kill(4)]);
    await eventually(async () => assert.ok((await nowMs(redis.client)) >= allExpiredAtMs));

    const reservedUnits = FLEET_SIZE * ESTIMATE;
    assert.equal(await unitsInRedis(redis.client, policy, key), reservedUnits);
    const { remaining } = await fleet.call(0, "peek", { policy, key });
    assert.equal(remaining, LIMITS[policy] - reservedUnits);

    for (const { id } of reservations) {
      const settle = (used: number) => fleet.call(1, "settle", { policy, key, id }, used);
      assert.equal((await settle(1)).settled, true);
      await settle(5);
    }
    assert.equal(await unitsInRedis(redis.client, policy, key), FLEET_SIZE);
  });
});
