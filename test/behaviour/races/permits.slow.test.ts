// Eight processes acquire, extend and release permits of the same keys at once. Some are killed meanwhile.
//
// The fleet is those processes, each at a position. In a round, race() repeats an action in many lanes of each, and
// kills a few of them unless `kills` is 0. A ledger tracks the least and the most units that each key can have in use,
// and askFor() throws if a decision contradicts it. A sum is exact if both are equal. "Traps" are listed in
// test/README.md.

import assert from "node:assert/strict";
import { askFor, checkAccounts, readAccount } from "tidegate-test-support/account";
import { eventually } from "tidegate-test-support/eventually";
import { FLEET_SIZE, type Fleet, insist, useFleet } from "tidegate-test-support/fleet";
import { Holds } from "tidegate-test-support/holds";
import { Ledger } from "tidegate-test-support/ledger";
import { race, runRounds } from "tidegate-test-support/race";
import { type RedisServer, withoutRedis } from "tidegate-test-support/redis-server";
import { unitsInRedis } from "tidegate-test-support/units-in-redis";
import { describe, test } from "vitest";
import { LIMITS, TTL_MS } from "./policies.ts";

/** Adds up the unexpired permits. Each is scored by its end, and its name begins with its units. */
const COUNT_HELD_UNITS = `
  local time = redis.call('TIME')
  local units = 0
  for _, permit in ipairs(redis.call('ZRANGEBYSCORE', KEYS[1], '(' .. time[1] * 1000000 + time[2], '+inf')) do
    units = units + tonumber(string.match(permit, '^%d+'))
  end
  return units`;
const CALLS_PER_ROUND = 5_000;
const KEYS = ["a", "b", "c", "d"];

describe("permits, in 8 processes at once", { tags: "long", skip: withoutRedis }, () => {
  let redis: RedisServer;
  let fleet: Fleet;
  useFleet((started) => ({ redis, fleet } = started));

  async function assertAllPermitsReturn(limit: number): Promise<void> {
    for (const key of KEYS) {
      const { resetAfterMs } = await fleet.call(0, "peek", { policy: "expiring", key });
      assert.ok(resetAfterMs <= TTL_MS, `all of ${key} comes back within ${resetAfterMs} ms`);
    }

    // The permits of killed processes return by their ttl.
    await eventually(async () => {
      for (const key of KEYS) {
        const { remaining } = await fleet.call(0, "peek", { policy: "expiring", key });
        assert.equal(remaining, limit);
        assert.equal(await unitsInRedis(redis.client, "expiring", key), 0);
      }
    }, 2 * TTL_MS);
  }

  test("trap 10: held permits never exceed the limit, and those of killed processes return", async () => {
    const limit = LIMITS.expiring;
    await runRounds(fleet, CALLS_PER_ROUND, async (round) => {
      // Holds adds up the permits as their holders see them, and throws if they exceed the limit.
      const holds = new Map(KEYS.map((key) => [key, new Holds(limit, TTL_MS)]));
      let grants = 0;

      await race(fleet, round, async (random, position) => {
        const asked = { policy: "expiring", key: random.pick(KEYS), cost: random.between(1, 3) };
        const { key, cost } = asked;
        const askedMs = performance.now();
        const permit = await fleet.call(position, "reserve", asked);
        if (!permit.allowed) return;
        const hold = holds.get(key)!.begin(cost, askedMs);
        grants += 1;

        // The work has up to three steps. Each looks into Redis, and some extend the permit first.
        for (let step = random.below(4); step > 0; step -= 1) {
          if (random.below(3) === 0) {
            const extendedMs = performance.now();
            const extension = await fleet.call(position, "extend", { ...asked, id: permit.id });
            hold.extended(extension, extendedMs);
          }
          const name = `tidegate:v3:{expiring:${key}}:cc`;
          const units = Number(await redis.client.eval(COUNT_HELD_UNITS, 1, name));
          assert.ok(units <= limit, `Redis holds ${units} of ${limit} units of ${key}`);
        }

        hold.ending();
        // Any process may release a permit.
        const releaser = random.below(4) === 0 ? random.below(FLEET_SIZE) : position;
        hold.ended(await fleet.call(releaser, "release", { ...asked, id: permit.id }));
      });

      assert.ok(grants > round.calls / 20, `${grants} held`);
      await assertAllPermitsReturn(limit);
    });
  });

  test("trap 4: a permit acquired or released again by another process after a kill counts once", async () => {
    await runRounds(fleet, CALLS_PER_ROUND, async (round) => {
      const ledger = new Ledger(() => LIMITS["lasting-permits"]);
      const unreleased: { readonly policy: string; readonly key: string; readonly id: string }[] =
        [];
      let requestCount = 0;

      await race(fleet, round, async (random, position) => {
        requestCount += 1;
        const key = `${round.seed}-${random.pick(KEYS)}`;
        const cost = random.between(1, 3);
        const asked = { policy: "lasting-permits", key, cost, id: `${round.seed}-${requestCount}` };
        const permit = await askFor(ledger, [asked], () => {
          return insist(position, (worker) => fleet.call(worker, "reserve", asked));
        });
        if (!permit.allowed) return;

        if (random.below(4) === 0) await readAccount(ledger, redis.client, asked);
        // Keep a few permits, so that the sums at the end are not all 0.
        if (random.below(100) === 0) {
          unreleased.push(asked);
          return;
        }
        const confirmRelease = ledger.give(asked);
        await insist(position, (worker) => fleet.call(worker, "release", asked));
        confirmRelease();
      });

      assert.ok(unreleased.length > 0, `${unreleased.length} unreleased`);
      const { exact } = await checkAccounts(ledger, fleet, redis.client);
      assert.equal(exact, KEYS.length, "all sums are exact");

      for (const permit of unreleased) {
        assert.equal(await fleet.call(1, "release", permit), true);
        assert.equal(await fleet.call(2, "release", permit), false, "released before");
      }
      for (const { key } of ledger.accounts) {
        assert.equal(await unitsInRedis(redis.client, "lasting-permits", key), 0);
      }
    });
  });
});
