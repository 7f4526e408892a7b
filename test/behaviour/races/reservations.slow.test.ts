// Eight processes reserve estimates of the same keys and settle them at once. Some are killed meanwhile.
//
// A settlement replaces the estimate by the actual cost, which may put the key into debt. race() repeats an action
// concurrently in all processes. From the answers, a ledger knows the least and the most units that each key can have
// in use. askFor() throws if a decision contradicts it, and readAccount() if Redis does.
// test/README.md lists the traps.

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

const CALLS_PER_ROUND = 5_000;

/** The estimates of a round. */
interface Workload {
  readonly name: string;
  readonly maxEstimate: number;
  /** Number of keys in use at a time, by policy. */
  readonly keyCounts: Partial<Record<PolicyName, number>>;
}

const FEW_KEYS: Workload = {
  name: "many units of few keys",
  maxEstimate: 8,
  keyCounts: { estimate: 1, "estimate-log": 1, "estimate-bucket": 1 },
};
const DEBT_POLICIES = ["estimate", "estimate-log", "estimate-bucket"] as const;
const WORKLOADS = [
  FEW_KEYS,
  { name: "few units of many keys", maxEstimate: 1, keyCounts: { "estimate-few": 100 } },
];

/** Returns a function that draws reservations. Its keys change so often that half of the requested units fit. */
function createReservationSource(seed: number, { maxEstimate, keyCounts }: Workload) {
  const policies = Object.keys(keyCounts) as PolicyName[];
  const unitsOfAllKeys = policies.reduce(
    (sum, policy) => sum + LIMITS[policy] * keyCounts[policy]!,
    0,
  );
  let askedUnits = 0;
  let count = 0;

  return (random: SeededRandom) => {
    count += 1;
    const policy = random.pick(policies);
    const cost = random.between(1, maxEstimate);
    askedUnits += cost;
    const generation = Math.floor(askedUnits / (2 * unitsOfAllKeys));
    const key = `${seed}-${generation}-${random.below(keyCounts[policy]!)}`;
    return { policy, key, id: `${seed}-${count}`, cost };
  };
}

type Reservation = ReturnType<ReturnType<typeof createReservationSource>>;

/** Adds up the estimates that are reserved and not yet settled, and throws if they exceed a limit. */
class UnsettledUnits {
  readonly #byKey = new Map<string, number>();

  add({ policy, key, cost }: Reservation): void {
    const name = `${policy}:${key}`;
    const units = (this.#byKey.get(name) ?? 0) + cost;
    this.#byKey.set(name, units);
    assert.ok(units <= LIMITS[policy], `${units} units of ${name} are reserved and not settled`);
  }

  remove({ policy, key, cost }: Reservation): void {
    const name = `${policy}:${key}`;
    this.#byKey.set(name, this.#byKey.get(name)! - cost);
  }
}

describe("reserve and settle, in 8 processes at once", { skip: withoutRedis }, () => {
  let redis: RedisServer;
  let fleet: Fleet;
  useFleet((started) => ({ redis, fleet } = started));

  /** Runs a round in which each action reserves, works and settles. Returns its ledger. */
  async function raceReservations(round: Round, workload: Workload): Promise<Ledger> {
    const ledger = new Ledger((policy) => LIMITS[policy as PolicyName]);
    const drawReservation = createReservationSource(round.seed, workload);
    const unsettled = new UnsettledUnits();

    await race(fleet, round, async (random, position) => {
      const reservation = drawReservation(random);
      const { cost: estimate, ...held } = reservation;
      const { allowed } = await askFor(ledger, [reservation], () =>
        fleet.call(position, "reserve", reservation),
      );
      if (!allowed) return;
      unsettled.add(reservation);

      // Up to three comparisons with Redis stand for the work.
      const workSteps = random.below(4);
      for (let step = 0; step < workSteps; step += 1) await readAccount(ledger, redis.client, held);
      const isAbandoned = random.below(10) === 0;
      if (isAbandoned) return;

      unsettled.remove(reservation);
      const actual = random.between(0, 2 * estimate);
      const confirmSettlement = ledger.settle(reservation, actual);
      assert.ok((await fleet.call(drawSettler(random, position), "settle", held, actual)).settled);
      confirmSettlement();

      const isSettledAgain = random.below(3) === 0;
      if (!isSettledAgain) return;
      const settler = drawSettler(random, position);
      const again = await fleet.call(settler, "settle", held, random.below(20));
      assert.ok(again.settled, "a second settlement changes nothing");
    });
    return ledger;
  }

  for (const workload of WORKLOADS) {
    test(`trap 2: estimates never exceed a limit, and the settled costs add up: ${workload.name}`, {
      tags: "long",
    }, async () => {
      await runRounds(fleet, CALLS_PER_ROUND, async (round) => {
        const ledger = await raceReservations({ ...round, kills: 0 }, workload);

        const { exact, units } = await checkAccounts(ledger, fleet, redis.client);
        assert.equal(exact, ledger.accounts.length, "all sums are exact");
        assert.ok(units > round.calls / 10, `${units} units`);
      });
    });
  }

  test("trap 2: processes killed between reserve and settle leave only their reservations", {
    tags: "long",
  }, async () => {
    await runRounds(fleet, CALLS_PER_ROUND, async (round) => {
      const ledger = await raceReservations(round, FEW_KEYS);

      await checkAccounts(ledger, fleet, redis.client);
    });
  });

  test("trap 4: a reservation settled by several processes at once is settled once", async () => {
    await runRounds(fleet, 3_000, async (round) => {
      // Each key has one reservation. It gets no entry here if its process is killed before the settlements.
      const possibleUnitsByKey = new Map<string, number[]>();
      let keyCount = 0;

      await race(fleet, round, async (random, position) => {
        const key = `${round.seed}-${keyCount}`;
        keyCount += 1;
        const estimate = random.between(1, 50);
        const reserve = { policy: "shared-id", key, id: "r", cost: estimate };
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

        const answered = settlements.filter((settlement) => settlement.status === "fulfilled");
        assert.ok(answered.every(({ value }) => value.settled));
        // If all these processes were killed, none may have reached Redis.
        possibleUnitsByKey.set(key, answered.length === 0 ? [...actuals, estimate] : actuals);
      });

      for (const [key, possible] of possibleUnitsByKey) {
        const units = await unitsInRedis(redis.client, "shared-id", key);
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
      // Reservations of 5 units fill the limit. Their actual costs are 10 to 20.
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
          policy: "shared-id",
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
      const { settled } = await fleet.call(1, "settle", { policy: "shared-id", key, id }, 0);
      assert.equal(settled, false);
    }
    assert.equal(await unitsInRedis(redis.client, "shared-id", key), 10 * FLEET_SIZE);
    const { remaining } = await fleet.call(0, "peek", { policy: "shared-id", key });
    assert.equal(remaining, LIMITS["shared-id"] - 10 * FLEET_SIZE);
  });
});

/** Returns the worker that made the reservation, or any other. */
function drawSettler(random: SeededRandom, position: number): number {
  return random.below(2) === 0 ? position : random.below(FLEET_SIZE);
}
