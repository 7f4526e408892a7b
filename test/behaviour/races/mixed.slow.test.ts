// Eight processes use both scripts on the same keys at once: plain checks, and all other calls.

import assert from "node:assert/strict";
import { askFor, checkAccounts, readAccount } from "tidegate-test-support/account";
import { type Fleet, useFleet } from "tidegate-test-support/fleet";
import { type Entry, Ledger } from "tidegate-test-support/ledger";
import { type Round, race, runRounds } from "tidegate-test-support/race";
import { type RedisServer, withoutRedis } from "tidegate-test-support/redis-server";
import type { SeededRandom } from "tidegate-test-support/seeded-random";
import { describe, test } from "vitest";
import { LIMITS, type PolicyName } from "./policies.ts";

const PLAIN = ["user", "bucket", "endpoint", "counter", "pair"] as const;
/** After this many requests the keys change to ones that have room. */
const REQUESTS_EACH = 1_500;

describe("plain checks beside groups, ids and refunds, in 8 processes at once", {
  tags: "long",
  skip: withoutRedis,
}, () => {
  let redis: RedisServer;
  let fleet: Fleet;
  useFleet((started) => ({ redis, fleet } = started));

  async function raceAll(round: Round) {
    const ledger = new Ledger((policy) => LIMITS[policy as PolicyName]);
    const seen = { allowed: 0, denied: 0 };
    let count = 0;

    /** Sends a random call. Returns the entries that it took, if any. */
    const ask = async (random: SeededRandom, position: number): Promise<readonly Entry[]> => {
      count += 1;
      const phase = `${round.seed}-${Math.floor(count / REQUESTS_EACH)}`;
      const entries = entriesOf(random, phase);
      const single = entries.slice(0, 1);
      const id = `${round.seed}-${count}`;
      const plain = { asked: single, call: () => fleet.call(position, "check", single[0]!) };
      const withId = {
        asked: single,
        call: () => fleet.call(position, "check", { ...single[0]!, id }),
      };
      const group = { asked: entries, call: () => fleet.call(position, "check", entries) };

      const { asked, call } = random.pick([plain, plain, withId, group]);
      const { allowed } = await askFor(ledger, asked, call);
      seen[allowed ? "allowed" : "denied"] += 1;
      return allowed ? asked : [];
    };

    await race(fleet, round, async (random, position) => {
      const taken = await ask(random, position);

      const [{ policy, key }] = entriesOf(random, `${round.seed}-0`) as [Entry];
      if (random.below(8) === 0) await readAccount(ledger, redis.client, { policy, key });

      // Refund a part of about every third allowed request.
      if (taken.length === 0 || random.below(3) > 0) return;
      const entry = random.pick(taken);
      const done = ledger.give(entry);
      await fleet.call(position, "refund", entry);
      done();
    });

    assert.ok(seen.allowed > round.calls / 10, `${seen.allowed} were allowed`);
    assert.ok(seen.denied > round.calls / 20, `${seen.denied} were denied`);
    return ledger;
  }

  test("trap 2: both scripts share one exact count", async () => {
    await runRounds(fleet, 10_000, async (round) => {
      const ledger = await raceAll({ ...round, kills: 0 });

      const { exact } = await checkAccounts(ledger, fleet, redis.client);
      assert.equal(exact, ledger.accounts.length, "all sums are exact");
    });
  });

  test("trap 2: killed processes leave no limit exceeded", async () => {
    await runRounds(fleet, 10_000, async (round) => {
      const ledger = await raceAll(round);

      await checkAccounts(ledger, fleet, redis.client);
    });
  });
});

/** Returns entries of some of the policies, with two keys each. */
function entriesOf(random: SeededRandom, phase: string): Entry[] {
  const from = random.below(PLAIN.length);
  return Array.from({ length: random.between(2, 4) }, (_, index) => {
    const policy = PLAIN[(from + index) % PLAIN.length]!;
    return { policy, key: `${phase}-${random.below(2)}`, cost: random.between(0, 3) };
  });
}
