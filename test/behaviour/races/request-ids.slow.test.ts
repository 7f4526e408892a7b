// Several of eight processes send the same request at once, like a caller that retries on another node after a timeout.
// Some are killed meanwhile.
//
// A request with an id must be charged once, however often it arrives. The fleet is those processes, each at a
// position. In a round, race() repeats an action in many lanes of each, and kills a few of them unless `kills` is 0. A
// ledger tracks the least and the most units that each key can have in use, and askFor() throws if a decision
// contradicts it. A sum is exact if both are equal. "Traps" are listed in test/README.md.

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

const CALLS_PER_ROUND = 8_000;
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
    await runRounds(fleet, CALLS_PER_ROUND, async (round) => {
      const ledger = new Ledger((policy) => LIMITS[policy as PolicyName]);
      const outcomes = { allowed: 0, denied: 0 };
      let requestCount = 0;

      await race(fleet, round, async (random) => {
        requestCount += 1;
        const id = `${round.seed}-${requestCount}`;
        const key = `${round.seed}-${Math.floor(requestCount / REQUESTS_EACH)}-${random.below(2)}`;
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
        outcomes[allowed ? "allowed" : "denied"] += 1;

        // Refund about every third allowed request, again from several processes at once.
        if (!allowed || random.below(3) > 0) return;
        const refund = { ...entry, id: `${id}-back` };
        const confirmRefund = ledger.give(entry);
        await askFromSeveral(random, (position) => fleet.call(position, "refund", refund));
        confirmRefund();
      });

      const { exact } = await checkAccounts(ledger, fleet, redis.client);
      assert.equal(exact, ledger.accounts.length, "all sums are exact");
      assert.ok(outcomes.allowed > 100, `${outcomes.allowed} were allowed`);
      assert.ok(outcomes.denied > 100, `${outcomes.denied} were denied`);
    });
  });

  test("trap 4: if different requests use one id at once, one is decided and the others are rejected", async () => {
    await runRounds(fleet, 1_500, async (round) => {
      let requestCount = 0;
      await race(fleet, { ...round, kills: 0 }, async () => {
        requestCount += 1;
        const asked = { policy: "shared-id", key: `${round.seed}-${requestCount}`, id: "same" };
        // Each process sends another cost, so the count in Redis tells which request was decided.
        const costs = Array.from({ length: FLEET_SIZE }, (_, index) => 1 + index);

        const answers = await Promise.allSettled(
          costs.map((cost, position) => fleet.call(position, "check", { ...asked, cost })),
        );

        const decidedCosts = costs.filter(
          (_cost, position) => answers[position]!.status === "fulfilled",
        );
        assert.equal(decidedCosts.length, 1);
        for (const answer of answers) {
          if (answer.status === "rejected") assert.match(String(answer.reason), /\bid\b.*"same"/);
        }
        assert.equal(await unitsInRedis(redis.client, asked.policy, asked.key), decidedCosts[0]);
      });
    });
  });
});
