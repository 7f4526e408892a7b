// Eight processes spend the quotas of the same keys, by all calls that spend units.
//
// The quota has thresholds at 25, 50, 80 and 100 %. The call whose units cross one reports it in `crossed`. However the
// calls interleave or repeat, each threshold must be reported exactly once. No process is killed.
// @module-tag release

import assert from "node:assert/strict";
import type { Decision } from "tidegate";
import { FLEET_SIZE, type Fleet, useFleet } from "tidegate-test-support/fleet";
import { withoutRedis } from "tidegate-test-support/redis-server";
import { createSeededRandom } from "tidegate-test-support/seeded-random";
import { sized } from "tidegate-test-support/size";
import { describe, test } from "vitest";
import { QUOTA_UNITS } from "./policies.ts";

interface Spending {
  readonly answers: Decision[];
  readonly units: number;
}

describe("thresholds, in 8 processes at once", { skip: withoutRedis }, () => {
  let fleet: Fleet;
  useFleet((started) => ({ fleet } = started));
  const random = createSeededRandom(45);
  const drawPosition = () => random.below(FLEET_SIZE);

  /** Spends units of a key by a random call. Returns all answers, and the units that were spent. */
  async function spend(policy: string, key: string, id: string): Promise<Spending> {
    const cost = random.between(1, 9);
    const request = { policy, key, cost };
    const twice = (call: () => Promise<Decision>) => Promise.all([call(), call()]);
    const kind = random.pick(["check", "list", "id", "chargeDenied", "reserve"]);

    if (kind === "reserve") {
      const reservation = await fleet.call(drawPosition(), "reserve", {
        ...request,
        cost: 20,
        ttl: "1h",
      });
      if (!reservation.allowed) return { answers: [reservation], units: 0 };
      const settlements = await twice(() =>
        fleet.call(drawPosition(), "settle", reservation, cost),
      );
      return { answers: [reservation, ...settlements], units: cost };
    }

    if (kind === "id") {
      // The record of a denial ends, so a repeated id may be allowed later.
      const answers = await twice(() => fleet.call(drawPosition(), "check", { ...request, id }));
      return { answers, units: answers.some(({ allowed }) => allowed) ? cost : 0 };
    }

    const asked = kind === "list" ? [request, { policy: "endpoint", key: id }] : request;
    const chargeDenied = kind === "chargeDenied";
    const answer = await fleet.call(drawPosition(), "check", asked, { chargeDenied });
    return { answers: [answer], units: chargeDenied || answer.allowed ? cost : 0 };
  }

  /** Lets 32 callers spend 110 % of the quota. Returns the reported thresholds, and the spent units. */
  async function overspend(policy: string, key: string) {
    const reported: number[] = [];
    let spent = 0;
    const caller = async (_: unknown, index: number) => {
      for (let call = 0; spent < 1.1 * QUOTA_UNITS; call += 1) {
        const { answers, units } = await spend(policy, key, `${key}-${index}-${call}`);
        spent += units;
        for (const { crossed = [] } of answers) {
          reported.push(...crossed.map(({ threshold }) => threshold));
        }
      }
    };

    await Promise.all(Array.from({ length: 32 }, caller));
    return { reported, spent };
  }

  for (const policy of ["quota", "soft-quota"]) {
    test(`each crossing is reported once, and \`used\` equals the callers' own count: ${policy}`, async () => {
      for (let round = 0; round < sized(100); round += 1) {
        const key = `customer-${round}`;
        const { reported, spent } = await overspend(policy, key);

        assert.deepEqual(reported.sort(), [0.25, 0.5, 0.8, 1]);
        const { limits } = await fleet.call(drawPosition(), "usage", { policy, key });
        assert.equal(limits[0]!.used, spent);
        assert.equal(limits[0]!.held, 0);
      }
    });
  }
});
