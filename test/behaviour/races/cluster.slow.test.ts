// Eight processes send groups of keys in different slots to a Redis Cluster at once. Some are killed meanwhile. If one
// slot denies a group, the units taken in the others are refunded.
//
// The fleet is those processes, each at a position. In a round, race() repeats an action in many lanes of each, and
// kills a few of them unless `kills` is 0. A ledger tracks the least and the most units that each key can have in use,
// and askFor() throws if a decision contradicts it. A sum is exact if both are equal. "Traps" are listed in
// test/README.md.
// @module-tag release

import assert from "node:assert/strict";
import { once } from "node:events";
import { Cluster } from "ioredis";
import { askFor, checkAccounts, readAccount } from "tidegate-test-support/account";
import { type Fleet, startFleet } from "tidegate-test-support/fleet";
import { type Entry, Ledger } from "tidegate-test-support/ledger";
import { askSeveral, type Round, race, runRounds } from "tidegate-test-support/race";
import {
  type RedisCluster,
  startRedisCluster,
  withoutRedis,
} from "tidegate-test-support/redis-server";
import type { SeededRandom } from "tidegate-test-support/seeded-random";
import { afterAll, beforeAll, describe, test } from "vitest";
import { LIMITS, type PolicyName } from "./policies.ts";

const CALLS_PER_ROUND = 4_000;
/** After this many groups the keys change to ones that have room. */
const GROUPS_EACH = 500;

describe("lists over the slots of a Cluster, in 8 processes at once", {
  skip: withoutRedis,
}, () => {
  let cluster: RedisCluster;
  let client: Cluster;
  let fleet: Fleet;
  beforeAll(async () => {
    cluster = await startRedisCluster();
    client = new Cluster(cluster.nodes.map(({ port }) => ({ host: "127.0.0.1", port })));
    await once(client, "ready");
    fleet = await startFleet(cluster);
  });
  afterAll(async () => {
    await fleet.stop();
    client.disconnect();
    await cluster.stop();
  });

  /** Sends a group to two workers at once under one id. */
  function askTwice(position: number, entries: readonly Entry[], id: string) {
    return askSeveral([position, position + 3], (worker) =>
      fleet.call(worker, "check", entries, { id }),
    );
  }

  /**
   * Runs a round. If `repeated`, each group is sent twice under an id until it is answered; else once and without an
   * id.
   */
  async function raceGroups(round: Round, { repeated }: { readonly repeated: boolean }) {
    const ledger = new Ledger((policy) => LIMITS[policy as PolicyName]);
    const outcomes = { allowed: 0, denied: 0 };
    let groupCount = 0;

    await race(fleet, round, async (random, position) => {
      groupCount += 1;
      const id = `${round.seed}-${groupCount}`;
      const entries = drawGroup(random, `${round.seed}-${Math.floor(groupCount / GROUPS_EACH)}`);
      const { allowed } = await askFor(ledger, entries, () => {
        return repeated ? askTwice(position, entries, id) : fleet.call(position, "check", entries);
      });
      outcomes[allowed ? "allowed" : "denied"] += 1;

      // Now and then, look into Redis in the middle of the race.
      if (random.below(10) > 0) return;
      const { policy, key } = random.pick(entries);
      const units = await readAccount(ledger, client, { policy, key });
      assert.ok(units <= LIMITS[policy as PolicyName], `${units} of ${policy}:${key} in use`);
    });

    // A round proves little unless it had plenty of both.
    assert.ok(outcomes.allowed > 100 && outcomes.denied > 100, JSON.stringify(outcomes));
    return ledger;
  }

  test("traps 2, 3: no limit is ever exceeded, and denied groups are refunded exactly", async () => {
    await runRounds(fleet, CALLS_PER_ROUND, async (round) => {
      const ledger = await raceGroups({ ...round, kills: 0 }, { repeated: false });

      const { exact } = await checkAccounts(ledger, fleet, client);
      assert.equal(exact, ledger.accounts.length, "all sums are exact");
    });
  });

  test("trap 2: processes killed before a refund leave no limit exceeded", async () => {
    await runRounds(fleet, CALLS_PER_ROUND, async (round) => {
      const ledger = await raceGroups(round, { repeated: false });

      await checkAccounts(ledger, fleet, client);
    });
  });

  test("trap 4: a group retried under its id, also after a kill, is charged once or refunded in full", async () => {
    await runRounds(fleet, CALLS_PER_ROUND, async (round) => {
      // Each group takes two calls, so double them to get as many groups.
      const twice = { ...round, calls: 2 * round.calls };
      const ledger = await raceGroups(twice, { repeated: true });

      const { exact } = await checkAccounts(ledger, fleet, client);
      assert.equal(exact, ledger.accounts.length, "all sums are exact");
    });
  });
});

/** Returns a user, an organisation and an endpoint, each in a slot of its own. */
function drawGroup(random: SeededRandom, phase: string): Entry[] {
  const entry = (policy: PolicyName, keyCount: number): Entry => {
    return { policy, key: `${phase}-${random.below(keyCount)}`, cost: random.between(0, 4) };
  };
  return [entry("user", 4), entry("organisation", 2), entry("endpoint", 1)];
}
