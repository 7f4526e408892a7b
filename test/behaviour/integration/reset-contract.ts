// The contract of unblock() and reset(): they end a block or clear a limit, and the last period's total stays.
//
// A calendar window with `keepPrevious` stores the total of the month before, for billing. The key here is charged
// under the plan "pro", but reset() names no plan. So the total must survive whatever default limits the policy has.

import assert from "node:assert/strict";
import { calendarWindow, tokenBucket } from "tidegate";
import { test } from "vitest";
import type { World } from "../traps/worlds.ts";

const request = { policy: "api", key: "k" };
const burst = tokenBucket({ name: "burst", capacity: 5_000, refill: "5000/d" });
const month = calendarWindow({ name: "month", limit: 50_000, per: "month", keepPrevious: true });
/** The units that the key uses in its first month. */
const LAST_MONTH = 4_200;
const DEFAULT_LIMITS = {
  "the same limits": [burst, month],
  "no month": [burst],
  "a month without a total": [calendarWindow({ name: "month", limit: 9, per: "month" })],
};

export function resetContract(world: World): void {
  for (const [name, limits] of Object.entries(DEFAULT_LIMITS))
    test(`a plan keeps its previous total, if the policy has ${name}`, async () => {
      const limiter = world.open({
        api: { limits, plans: { pro: [burst, month] }, blockFor: "2d" },
      });
      const check = (cost: number) => limiter.check({ ...request, plan: "pro", cost });
      const read = async () => {
        const { blocked, limits } = await limiter.usage(request);
        const [burst, month] = limits.map(({ used }) => used);
        return { blocked, burst, month, previous: limits[1]?.previous };
      };
      const assertTotalKept = async (counts: {
        blocked: boolean;
        burst: number;
        month: number;
      }) => {
        assert.deepEqual(await read(), { ...counts, previous: LAST_MONTH });
      };

      // A reset just after the month has ended.
      await check(LAST_MONTH);
      const { periodEnd } = (await limiter.usage(request)).limits[1]!;
      await world.pass(Date.parse(periodEnd!) - world.nowMs() + 1);
      await limiter.reset(request);
      await assertTotalKept({ blocked: false, burst: 0, month: 0 });

      // The second check exceeds the burst, which starts a block.
      await check(4_000);
      await check(4_000);
      await assertTotalKept({ blocked: true, burst: 4_000, month: 4_000 });

      await limiter.unblock(request);
      await assertTotalKept({ blocked: false, burst: 4_000, month: 4_000 });

      // A reset of one limit leaves the other.
      await limiter.reset(request, { limit: "burst" });
      await check(7);
      await assertTotalKept({ blocked: false, burst: 7, month: 4_007 });

      await limiter.reset(request, { limit: "month" });
      await assertTotalKept({ blocked: false, burst: 7, month: 0 });

      await check(1);
      await limiter.reset(request);
      await assertTotalKept({ blocked: false, burst: 0, month: 0 });

      // Only this option clears the total.
      await limiter.reset(request, { previous: true });
      await check(1);
      assert.deepEqual(await read(), { blocked: false, burst: 1, month: 1, previous: 0 });
    });

  test("an unknown limit and a blocking override are named", async () => {
    const limiter = world.open({
      api: { limits: [burst, month], overrides: [{ key: "k*", blocked: true }] },
    });
    await assert.rejects(limiter.reset(request, { limit: "day" }), /"burst", "month".*got "day"/);
    await assert.rejects(limiter.unblock(request), /still blocked by the override "k\*"/);
  });
}
