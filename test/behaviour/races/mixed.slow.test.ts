// Eight processes mix plain checks with groups, ids and refunds on the same keys. The Redis script has a fast first
// stage and a general second one, which must keep one count between them.
//
// The fleet is those processes, each at a position. In a round, race() repeats an action in many lanes of each, and
// kills a few of them unless `kills` is 0. A ledger tracks the least and the most units that each key can have in use,
// and askFor() throws if a decision contradicts it. A sum is exact if both are equal. "Traps" are listed in
// test/README.md.
// @module-tag release

import assert from "node:assert/strict";
import { askFor, checkAccounts, readAccount } from "tidegate-test-support/account";
import { type Fleet, useFleet } from "tidegate-test-support/fleet";
import { type Entry, Ledger } from "tidegate-test-support/ledger";
import { type Round, race, runRounds } from "tidegate-test-support/race";
import { type RedisServer, withoutRedis } from "tidegate-test-support/redis-server";
import type { SeededRandom } from "tidegate-test-support/seeded-random";
import { describe, test } from "vitest";
import { LIMITS, type PolicyName } from "./policies.ts";

const PLAIN_POLICIES = ["user", "bucket", "endpoint", "counter", "pair"] as const;
const CALLS_PER_ROUND = 10_000;
/** After this many requests the keys change to ones that have room. */
const REQUESTS_EACH = 1_500;

describe("plain checks beside groups, ids and refunds, in 8 processes at once", {
  skip: withoutRedis,
}, () => {
  let redis: RedisServer;
  let fleet: Fleet;
  useFleet((started) => ({ redis, fleet } = started));

  async function raceAll(round: Round) {
    const ledger = new Ledger((policy) => LIMITS[policy as PolicyName]);
    const outcomes = { allowed: 0, denied: 0 };
    let requestCount = 0;

    /** Sends a random call. Returns the entries that it took, if any. */
    const sendRandomCall = async (
      random: SeededRandom,
      position: number,
    ): Promise<readonly Entry[]> => {
      requestCount += 1;
      const phase = `${round.seed}-${Math.floor(requestCount / REQUESTS_EACH)}`;
      const entries = drawEntries(random, phase);
      const single = entries.slice(0, 1);
      const id = `${round.seed}-${requestCount}`;
      const plain = { asked: single, call: () => fleet.call(position, "check", single[0]!) };
      const withId = {
        asked: single,
        call: () => fleet.call(position, "check", { ...single[0]!, id }),
      };
      const group = { asked: entries, call: () => fleet.call(position, "check", entries) };

      const { asked, call } = random.pick([plain, plain, withId, group]);
      const { allowed } = await askFor(ledger, asked, call);
      outcomes[allowed ? "allowed" : "denied"] += 1;
      return allowed ? asked : [];
    };

    await race(fleet, round, async (random, position) => {
      const taken = await sendRandomCall(random, position);

      // Now and then, compare a key of the first phase with the ledger in the middle of the race.
      const [{ policy, key }] = drawEntries(random, `${round.seed}-0`) as [Entry];
      if (random.below(8) === 0) await readAccount(ledger, redis.client, { policy, key });

      // Refund a part of about every third allowed request.
      if (taken.length === 0 || random.below(3) > 0) return;
      const entry = random.pick(taken);
      const confirmRefund = ledger.give(entry);
      await fleet.call(position, "refund", entry);
      confirmRefund();
    });

    assert.ok(outcomes.allowed > round.calls / 10, `${outcomes.allowed} were allowed`);
    assert.ok(outcomes.denied > round.calls / 20, `${outcomes.denied} were denied`);
    return ledger;
  }

  test("trap 2: both stages of the script share one exact count", async () => {
    await runRounds(fleet, CALLS_PER_ROUND, async (round) => {
      const ledger = await raceAll({ ...round, kills: 0 });

      const { exact } = await checkAccounts(ledger, fleet, redis.client);
      assert.equal(exact, ledger.accounts.length, "all sums are exact");
    });
  });

  test("trap 2: killed processes leave no limit exceeded", async () => {
    await runRounds(fleet, CALLS_PER_ROUND, async (round) => {
      const ledger = await raceAll(round);

      await checkAccounts(ledger, fleet, redis.client);
    });
  });
});

/** Returns entries of some of the policies, with two keys each. */
function drawEntries(random: SeededRandom, phase: string): Entry[] {
  const from = random.below(PLAIN_POLICIES.length);
  return Array.from({ length: random.between(2, 4) }, (_, index) => {
    const policy = PLAIN_POLICIES[(from + index) % PLAIN_POLICIES.length]!;
    return { policy, key: `${phase}-${random.below(2)}`, cost: random.between(0, 3) };
  });
}
