// Eight processes send groups of checks for several policies and keys to one Redis at once. Some are killed meanwhile.
//
// The fleet is those processes, each at a position. In a round, race() repeats an action in many lanes of each, and
// kills a few of them unless `kills` is 0. A ledger tracks the least and the most units that each key can have in use,
// and askFor() throws if a decision contradicts it. A sum is exact if both are equal. "Traps" are listed in
// test/README.md.

import assert from "node:assert/strict";
import { askFor, checkAccounts, readAccount } from "tidegate-test-support/account";
import { type Fleet, useFleet } from "tidegate-test-support/fleet";
import { type Entry, Ledger } from "tidegate-test-support/ledger";
import { type Round, race, runRounds } from "tidegate-test-support/race";
import { type RedisServer, withoutRedis } from "tidegate-test-support/redis-server";
import type { SeededRandom } from "tidegate-test-support/seeded-random";
import { describe, test } from "vitest";
import { LIMITS, type PolicyName } from "./policies.ts";

const CALLS_PER_ROUND = 6_000;
/** After this many groups the keys change, so that some groups always have room and others have none. */
const GROUPS_EACH = 1_000;

describe("lists, in 8 processes at once", { skip: withoutRedis }, () => {
  let redis: RedisServer;
  let fleet: Fleet;
  useFleet((started) => ({ redis, fleet } = started));

  /** Runs a round. Returns its ledger, and the numbers of allowed and denied groups. */
  async function raceGroups(round: Round) {
    const ledger = new Ledger((policy) => LIMITS[policy as PolicyName]);
    const outcomes = { allowed: 0, denied: 0 };
    let groups = 0;

    await race(fleet, round, async (random, position) => {
      groups += 1;
      const entries = drawGroup(random, `${round.seed}-${Math.floor(groups / GROUPS_EACH)}`);
      const { allowed } = await askFor(ledger, entries, () => {
        return fleet.call(position, "check", entries);
      });
      outcomes[allowed ? "allowed" : "denied"] += 1;

      // Now and then, compare Redis with the ledger in the middle of the race.
      if (random.below(20) === 0) await readAccount(ledger, redis.client, random.pick(entries));
    });
    return { ledger, ...outcomes };
  }

  test("traps 2, 3: check and add are atomic, and a denied group takes nothing", async () => {
    await runRounds(fleet, CALLS_PER_ROUND, async (round) => {
      const { ledger, allowed, denied } = await raceGroups({ ...round, kills: 0 });

      const { units, exact } = await checkAccounts(ledger, fleet, redis.client);
      assert.equal(exact, ledger.accounts.length, "all sums are exact");
      assert.ok(allowed > round.calls / 10, `${allowed} groups were allowed`);
      assert.ok(denied > round.calls / 10, `${denied} groups were denied`);
      assert.ok(units > allowed, `${units} units in ${allowed} groups`);
    });
  });

  test("traps 2, 12: killed processes leave no limit exceeded and no key without expiry", {
    tags: "long",
  }, async () => {
    await runRounds(fleet, CALLS_PER_ROUND, async (round) => {
      const { ledger } = await raceGroups(round);

      await checkAccounts(ledger, fleet, redis.client);
      for (const { policy, key, limit, low } of ledger.accounts) {
        assert.ok(low <= limit, `${low} of ${policy}:${key} were allowed`);
      }

      const names = await redis.client.keys("*");
      const expiries = await Promise.all(names.map((name) => redis.client.pttl(name)));
      const withoutExpiry = names.filter((_name, index) => expiries[index]! < 0);
      assert.deepEqual(withoutExpiry, []);
    });
  });

  test("a round gets no cached denial of the round before", async () => {
    const wholeLimit = { policy: "user", key: "same", cost: LIMITS.user };
    for (let rounds = 0; rounds < 2; rounds += 1) {
      await fleet.clear();
      assert.equal((await fleet.call(0, "check", wholeLimit)).allowed, true);
      assert.equal((await fleet.call(0, "check", wholeLimit)).allowed, false);
    }
  });
});

/** Returns a user, an organisation and an endpoint in any order, sometimes without one of them. */
function drawGroup(random: SeededRandom, phase: string): Entry[] {
  const entry = (policy: PolicyName, keyCount: number): Entry => {
    return { policy, key: `${phase}-${random.below(keyCount)}`, cost: random.between(0, 4) };
  };
  const all = [entry("user", 6), entry("organisation", 2), entry("endpoint", 2)];
  const from = random.below(3);
  const rotated = [...all.slice(from), ...all.slice(0, from)];
  return rotated.slice(0, random.below(8) === 0 ? 2 : 3);
}
