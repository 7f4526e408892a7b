// Eight processes reserve estimates of the same keys and settle them at once. Some are killed meanwhile.

import assert from "node:assert/strict";
import { askFor, checkAccounts, readAccount } from "tidegate-test-support/account";
import { eventually } from "tidegate-test-support/eventually";
import { FLEET_SIZE, type Fleet, useFleet } from "tidegate-test-support/fleet";
import { Ledger } from "tidegate-test-support/ledger";
import { type Round, race, runRounds } from "tidegate-test-support/race";
import { type RedisServer, withoutRedis } from "tidegate-test-support/redis-server";
import type { SeededRandom } from "tidegate-test-support/seeded-random";
import { checkEntries, nowMs, unitsInRedis } from "tidegate-test-support/units-in-redis";
import { describe, test } from "vitest";
import { LIMITS, type PolicyName } from "./policies.ts";

/** The estimates of a round. */
interface Kind {
  readonly name: string;
  /** The largest estimate. */
  readonly max: number;
  /** Number of keys in use at a time, by policy. */
  readonly keysOf: Partial<Record<PolicyName, number>>;
}

const FEW_KEYS: Kind = {
  name: "many units of few keys",
  max: 8,
  keysOf: { estimate: 1, "estimate-log": 1, "estimate-bucket": 1 },
};
const DEBT_POLICIES = ["estimate", "estimate-log", "estimate-bucket"] as const;
const KINDS = [
  FEW_KEYS,
  { name: "few units of many keys", max: 1, keysOf: { "estimate-few": 100 } },
];

describe("reserve and settle, in 8 processes at once", { skip: withoutRedis }, () => {
  let redis: RedisServer;
  let fleet: Fleet;
  useFleet((started) => ({ redis, fleet } = started));

  /** Runs a round with `keysOf` keys of each policy at a time, and estimates up to `max`. */
  async function raceReservations(round: Round, { max, keysOf }: Kind) {
    const ledger = new Ledger((policy) => LIMITS[policy as PolicyName]);
    const estimated = Object.keys(keysOf) as PolicyName[];
    const unsettled = new Map<string, number>();
    const room = estimated.reduce((sum, policy) => sum + LIMITS[policy] * keysOf[policy]!, 0);
    let asked = 0;
    let count = 0;

    await race(fleet, round, async (random, position) => {
      count += 1;
      const policy = random.pick(estimated);
      const cost = random.between(1, max);
      asked += cost;
      // The keys change so often that half of the requested units fit.
      const key = `${round.seed}-${Math.floor(asked / (2 * room))}-${random.below(keysOf[policy]!)}`;
      const held = { policy, key, id: `${round.seed}-${count}` };
      const entry = { ...held, cost };
      const { allowed } = await askFor(ledger, [entry], () =>
        fleet.call(position, "reserve", entry),
      );
      if (!allowed) return;

      const name = `${policy}:${key}`;
      const open = (unsettled.get(name) ?? 0) + cost;
      unsettled.set(name, open);
      assert.ok(open <= LIMITS[policy], `${open} units of ${name} are reserved and not settled`);

      // The work takes time, and some reservations are never settled.
      for (let wait = random.below(4); wait > 0; wait -= 1) {
        await readAccount(ledger, redis.client, held);
      }
      if (random.below(10) === 0) return;

      unsettled.set(name, unsettled.get(name)! - cost);
      const actual = random.between(0, 2 * cost);
      const done = ledger.settle(entry, actual);
      assert.ok((await fleet.call(somewhere(random, position), "settle", held, actual)).settled);
      done();

      if (random.below(3) > 0) return;
      const again = await fleet.call(somewhere(random, position), "settle", held, random.below(20));
      assert.ok(again.settled, "a second settlement changes nothing");
    });
    return ledger;
  }

  for (const kind of KINDS) {
    test(`trap 2: estimates never exceed a limit, and the settled costs add up: ${kind.name}`, {
      tags: "long",
    }, async () => {
      await runRounds(fleet, 5_000, async (round) => {
        const ledger = await raceReservations({ ...round, kills: 0 }, kind);

        const { exact, units } = await checkAccounts(ledger, fleet, redis.client);
        assert.equal(exact, ledger.accounts.length, "all sums are exact");
        assert.ok(units > round.calls / 10, `${units} units`);
      });
    });
  }

  test("trap 2: processes killed between reserve and settle leave only their reservations", {
    tags: "long",
  }, async () => {
    await runRounds(fleet, 5_000, async (round) => {
      const ledger = await raceReservations(round, FEW_KEYS);

      await checkAccounts(ledger, fleet, redis.client);
    });
  });

  test("trap 4: a reservation settled by several processes at once is settled once", async () => {
    await runRounds(fleet, 3_000, async (round) => {
      // Each key has one reservation. `possible` are the units that may be in use after its settlements.
      const contests: { readonly key: string; readonly possible: readonly number[] }[] = [];
      await race(fleet, round, async (random, position) => {
        const key = `${round.seed}-${contests.length}`;
        const possible: number[] = [];
        contests.push({ key, possible });
        const estimate = random.between(1, 50);
        const reserve = { policy: "contest", key, id: "r", cost: estimate };
        assert.ok((await fleet.call(position, "reserve", reserve)).allowed);

        const from = random.below(FLEET_SIZE);
        // The actual costs all differ, so the count tells which settlement won.
        const actuals = Array.from({ length: random.between(2, 4) }, (_, index) => {
          return 25 * index + random.below(25);
        });
        const settlements = await Promise.allSettled(
          actuals.map((actual, index) => {
            return fleet.call((from + index) % FLEET_SIZE, "settle", reserve, actual);
          }),
        );

        const answered = settlements.filter((one) => one.status === "fulfilled");
        assert.ok(answered.every(({ value }) => value.settled));
        possible.push(...actuals);
        // If all these processes were killed, none may have reached Redis.
        if (answered.length === 0) possible.push(estimate);
      });

      for (const { key, possible } of contests) {
        if (possible.length === 0) continue;
        const units = await unitsInRedis(redis.client, "contest", key);
        assert.ok(
          possible.includes(units),
          `${units} are in use, and not ${possible.join(" or ")}`,
        );
      }
    });
  });

  for (const policy of DEBT_POLICIES) {
    test(`concurrent debts count in full, and stop at the floor of a bucket: ${policy}`, async () => {
      const limit = LIMITS[policy];
      const asks = Array.from({ length: Math.floor(limit / 5) }, (_, index) => {
        return { policy, key: "floor", id: `r${index}`, cost: 5 };
      });
      const actualCost = (index: number) => 10 + (index % 11);

      const reservations = await Promise.all(
        asks.map((ask, index) => fleet.call(index % FLEET_SIZE, "reserve", ask)),
      );
      assert.ok(reservations.every(({ allowed }) => allowed));

      // Another process settles each for at least twice its estimate.
      await Promise.all(
        asks.map((ask, index) =>
          fleet.call((index + 1) % FLEET_SIZE, "settle", ask, actualCost(index)),
        ),
      );

      const spent = asks.reduce((sum, _, index) => sum + actualCost(index), 0);
      // A bucket's debt is at most its capacity.
      const counted = policy === "estimate-bucket" ? 2 * limit : spent;
      assert.equal(await unitsInRedis(redis.client, policy, "floor"), counted);
      await checkEntries(redis.client, policy, "floor");

      const { allowed, remaining } = await fleet.call(0, "reserve", { policy, key: "floor" });
      assert.deepEqual({ allowed, remaining }, { allowed: false, remaining: 0 });

      const later = await fleet.call(1, "settle", asks[0]!, 0);
      assert.ok(later.settled, "a second settlement changes nothing");
      assert.equal(await unitsInRedis(redis.client, policy, "floor"), counted);
    });
  }

  test("trap 10: an expired reservation of a killed process counts in full and cannot be settled", {
    tags: "long",
  }, async () => {
    const ttlMs = 500;
    const key = "abandoned";
    const positions = Array.from({ length: FLEET_SIZE }, (_, position) => position);
    const reservations = await Promise.all(
      positions.map((position) => {
        return fleet.call(position, "reserve", {
          policy: "contest",
          key,
          cost: 10,
          ttl: `${ttlMs}ms`,
        });
      }),
    );
    const answeredMs = await nowMs(redis.client);

    await Promise.all([fleet.kill(0), fleet.kill(4)]);
    await eventually(async () => {
      assert.ok((await nowMs(redis.client)) >= answeredMs + ttlMs);
    });

    for (const { id } of reservations) {
      const { settled } = await fleet.call(1, "settle", { policy: "contest", key, id }, 0);
      assert.equal(settled, false);
    }
    assert.equal(await unitsInRedis(redis.client, "contest", key), 10 * FLEET_SIZE);
    const { remaining } = await fleet.call(0, "peek", { policy: "contest", key });
    assert.equal(remaining, LIMITS.contest - 10 * FLEET_SIZE);
  });
});

/** Returns the worker that made the reservation, or any other. */
function somewhere(random: SeededRandom, position: number): number {
  return random.below(2) === 0 ? position : random.below(FLEET_SIZE);
}
