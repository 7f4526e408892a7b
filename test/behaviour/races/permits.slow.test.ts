// Eight processes acquire, extend and release permits of the same keys at once. Some are killed meanwhile.
//
// race() repeats an action concurrently in all of them, and gives it the position of its process in the fleet.
// test/README.md lists the traps.
// @module-tag release

import assert from "node:assert/strict";
import { askFor, checkAccounts, readAccount } from "tidegate-test-support/account";
import { eventually } from "tidegate-test-support/eventually";
import { FLEET_SIZE, type Fleet, insist, useFleet } from "tidegate-test-support/fleet";
import { Holds } from "tidegate-test-support/holds";
import { Ledger } from "tidegate-test-support/ledger";
import { race, runRounds } from "tidegate-test-support/race";
import { type RedisServer, withoutRedis } from "tidegate-test-support/redis-server";
import type { SeededRandom } from "tidegate-test-support/seeded-random";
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

interface LastingPermit {
  readonly policy: string;
  readonly key: string;
  readonly cost: number;
  readonly id: string;
}

const oneIn = (random: SeededRandom, count: number) => random.below(count) === 0;

describe("permits, in 8 processes at once", { skip: withoutRedis }, () => {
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

  async function assertRedisIsWithinLimit(key: string): Promise<void> {
    const name = `tidegate:v3:{expiring:${key}}:cc`;
    const units = Number(await redis.client.eval(COUNT_HELD_UNITS, 1, name));
    assert.ok(
      units <= LIMITS.expiring,
      `Redis holds ${units} of ${LIMITS.expiring} units of ${key}`,
    );
  }

  /** Acquires a permit, works, and releases it. Reports each call to the key's Holds, and a grant to `onGrant`. */
  async function useExpiringPermit(
    random: SeededRandom,
    position: number,
    { holds, onGrant }: { holds: Map<string, Holds>; onGrant(): void },
  ): Promise<void> {
    const request = { policy: "expiring", key: random.pick(KEYS), cost: random.between(1, 3) };
    const askedMs = performance.now();
    const { allowed, id } = await fleet.call(position, "reserve", request);
    if (!allowed) return;
    const permit = { ...request, id };
    const hold = holds.get(request.key)!.begin(request.cost, askedMs);
    onGrant();

    const workSteps = random.below(4);
    for (let step = 0; step < workSteps; step += 1) {
      if (oneIn(random, 3)) {
        const extendedMs = performance.now();
        hold.extended(await fleet.call(position, "extend", permit), extendedMs);
      }
      await assertRedisIsWithinLimit(request.key);
    }

    // Others may get the units as soon as the release is sent, so the hold ends before its answer.
    hold.ending();
    const releaser = oneIn(random, 4) ? random.below(FLEET_SIZE) : position;
    const wasReleased = await fleet.call(releaser, "release", permit);
    hold.ended(wasReleased);
  }

  /** If the process is killed before it answers, another one repeats the call. */
  const reserveUntilAnswered = (position: number, permit: LastingPermit) =>
    insist(position, (worker) => fleet.call(worker, "reserve", permit));
  const releaseUntilAnswered = (position: number, permit: LastingPermit) =>
    insist(position, (worker) => fleet.call(worker, "release", permit));

  async function assertAllAreReleasedOnce(permits: readonly LastingPermit[], ledger: Ledger) {
    for (const permit of permits) {
      assert.equal(await fleet.call(1, "release", permit), true);
      assert.equal(await fleet.call(2, "release", permit), false, "released before");
    }
    for (const { key } of ledger.accounts) {
      assert.equal(await unitsInRedis(redis.client, "lasting-permits", key), 0);
    }
  }

  test("trap 10: held permits never exceed the limit, and those of killed processes return", async () => {
    const limit = LIMITS.expiring;
    await runRounds(fleet, CALLS_PER_ROUND, async (round) => {
      // Holds adds up the permits as their holders see them, and throws if they exceed the limit.
      const holds = new Map(KEYS.map((key) => [key, new Holds(limit, TTL_MS)]));
      let grants = 0;
      const onGrant = () => {
        grants += 1;
      };

      await race(fleet, round, (random, position) =>
        useExpiringPermit(random, position, { holds, onGrant }),
      );

      assert.ok(grants > round.calls / 20, `${grants} held`);
      await assertAllPermitsReturn(limit);
    });
  });

  test("trap 4: a permit acquired or released again by another process after a kill counts once", async () => {
    await runRounds(fleet, CALLS_PER_ROUND, async (round) => {
      // The ledger knows from the answers how many units each key can have in use. askFor() throws if a decision
      // contradicts it, and readAccount() if Redis does.
      const ledger = new Ledger(() => LIMITS["lasting-permits"]);
      const unreleased: LastingPermit[] = [];
      let requestCount = 0;

      await race(fleet, round, async (random, position) => {
        requestCount += 1;
        const key = `${round.seed}-${random.pick(KEYS)}`;
        const cost = random.between(1, 3);
        const permit = {
          policy: "lasting-permits",
          key,
          cost,
          id: `${round.seed}-${requestCount}`,
        };
        const { allowed } = await askFor(ledger, [permit], () =>
          reserveUntilAnswered(position, permit),
        );
        if (!allowed) return;

        if (oneIn(random, 4)) await readAccount(ledger, redis.client, permit);
        // Keep a few permits, so that the sums at the end are not all 0.
        if (oneIn(random, 100)) {
          unreleased.push(permit);
          return;
        }
        const confirmRelease = ledger.give(permit);
        await releaseUntilAnswered(position, permit);
        confirmRelease();
      });

      assert.ok(unreleased.length > 0, `${unreleased.length} unreleased`);
      const { exact } = await checkAccounts(ledger, fleet, redis.client);
      assert.equal(exact, KEYS.length, "no kill has left a doubt about the units of any key");
      await assertAllAreReleasedOnce(unreleased, ledger);
    });
  });
});
