// Several of eight processes send the same request at once, like a caller that retries on another node after a timeout.
// Some are killed meanwhile.

import assert from "node:assert/strict";
import { askFor, checkAccounts } from "tidegate-test-support/account";
import { FLEET_SIZE, type Fleet, useFleet } from "tidegate-test-support/fleet";
import { type Entry, Ledger } from "tidegate-test-support/ledger";
import { askSeveral, race, runRounds } from "tidegate-test-support/race";
import { type RedisServer, withoutRedis } from "tidegate-test-support/redis-server";
import type { SeededRandom } from "tidegate-test-support/seeded-random";
import { unitsInRedis } from "tidegate-test-support/units-in-redis";
import { describe, test } from "vitest";
import { LIMITS, type PolicyName } from "./policies.ts";

/** After this many requests the keys change to ones that have room. */
const REQUESTS_EACH = 700;

describe("request ids, in 8 processes at once", { tags: "long", skip: withoutRedis }, () => {
  let redis: RedisServer;
  let fleet: Fleet;
  useFleet((started) => ({ redis, fleet } = started));

  /** Sends a request to 2 to 5 processes at once. */
  function askFromSeveral<T>(
    random: SeededRandom,
    ask: (position: number) => Promise<T>,
  ): Promise<T> {
    const from = random.below(FLEET_SIZE);
    const positions = Array.from({ length: random.between(2, 5) }, (_, index) => from + index);
    return askSeveral(positions, ask);
  }

  test("trap 4: an id sent by several processes at once is charged once, with the same decision for all", async () => {
    await runRounds(fleet, 8_000, async (round) => {
      const ledger = new Ledger((policy) => LIMITS[policy as PolicyName]);
      const seen = { allowed: 0, denied: 0 };
      let count = 0;

      await race(fleet, round, async (random) => {
        count += 1;
        const id = `${round.seed}-${count}`;
        const key = `${round.seed}-${Math.floor(count / REQUESTS_EACH)}-${random.below(2)}`;
        const entries = (["user", "organisation", "endpoint"] as const).map((policy): Entry => {
          return { policy, key, cost: random.between(0, 4) };
        });
        const [entry] = entries as [Entry];
        const kind = random.pick(["check", "list", "reserve"] as const);
        const asked = kind === "list" ? entries : [entry];

        const { allowed } = await askFor(ledger, asked, () => {
          return askFromSeveral(random, (position) => {
            return kind === "list"
              ? fleet.call(position, "check", entries, { id })
              : fleet.call(position, kind, { ...entry, id });
          });
        });
        seen[allowed ? "allowed" : "denied"] += 1;

        // Refund about every third allowed request, again from several processes at once.
        if (!allowed || random.below(3) > 0) return;
        const refund = { ...entry, id: `${id}-back` };
        const done = ledger.give(entry);
        await askFromSeveral(random, (position) => fleet.call(position, "refund", refund));
        done();
      });

      const { exact } = await checkAccounts(ledger, fleet, redis.client);
      assert.equal(exact, ledger.accounts.length, "all sums are exact");
      assert.ok(seen.allowed > 100, `${seen.allowed} were allowed`);
      assert.ok(seen.denied > 100, `${seen.denied} were denied`);
    });
  });

  test("trap 4: if different requests use one id at once, one is decided and the others are rejected", async () => {
    await runRounds(fleet, 1_500, async (round) => {
      let count = 0;
      await race(fleet, { ...round, kills: 0 }, async () => {
        count += 1;
        const asked = { policy: "contest", key: `${round.seed}-${count}`, id: "same" };
        const costs = Array.from({ length: FLEET_SIZE }, (_, index) => 1 + index);

        const answers = await Promise.allSettled(
          costs.map((cost, position) => fleet.call(position, "check", { ...asked, cost })),
        );

        const decided = costs.filter(
          (_cost, position) => answers[position]!.status === "fulfilled",
        );
        assert.equal(decided.length, 1);
        for (const answer of answers) {
          if (answer.status === "rejected") assert.match(String(answer.reason), /\bid\b.*"same"/);
        }
        assert.equal(await unitsInRedis(redis.client, asked.policy, asked.key), decided[0]);
      });
    });
  });
});
