// The contract of unblock() and reset(): they end a block or clear a limit, and the last period's total stays.

import assert from "node:assert/strict";
import { calendarWindow, tokenBucket } from "tidegate";
import { test } from "vitest";
import type { World } from "../traps/worlds.ts";

const key = { policy: "api", key: "k" };
const burst = tokenBucket({ name: "burst", capacity: 5_000, refill: "5000/d" });
const month = calendarWindow({ name: "month", limit: 50_000, per: "month", keepPrevious: true });
const DEFAULTS = {
  "the same limits": [burst, month],
  "no month": [burst],
  "a month without a total": [calendarWindow({ name: "month", limit: 9, per: "month" })],
};

export function resetContract(world: World): void {
  for (const [name, limits] of Object.entries(DEFAULTS))
    test(`a plan keeps its previous total, if the policy has ${name}`, async () => {
      const limiter = world.open({
        api: { limits, plans: { pro: [burst, month] }, blockFor: "2d" },
      });
      const check = (cost: number) => limiter.check({ ...key, plan: "pro", cost });
      const read = async () => {
        const { blocked, limits } = await limiter.usage(key);
        const [burst, month] = limits.map(({ used }) => used);
        return { blocked, burst, month, previous: limits[1]?.previous };
      };

      await check(4_200);
      const { periodEnd } = (await limiter.usage(key)).limits[1]!;
      await world.pass(Date.parse(periodEnd!) - world.nowMs() + 1);
      await limiter.reset(key);
      assert.deepEqual(await read(), { blocked: false, burst: 0, month: 0, previous: 4_200 });

      // The second check exceeds the burst, which starts a block.
      await check(4_000);
      await check(4_000);
      assert.deepEqual(await read(), {
        blocked: true,
        burst: 4_000,
        month: 4_000,
        previous: 4_200,
      });

      await limiter.unblock(key);
      assert.deepEqual(await read(), {
        blocked: false,
        burst: 4_000,
        month: 4_000,
        previous: 4_200,
      });

      await limiter.reset(key, { limit: "burst" });
      await check(7);
      assert.deepEqual(await read(), { blocked: false, burst: 7, month: 4_007, previous: 4_200 });

      await limiter.reset(key, { limit: "month" });
      assert.deepEqual(await read(), { blocked: false, burst: 7, month: 0, previous: 4_200 });

      await check(1);
      await limiter.reset(key);
      assert.deepEqual(await read(), { blocked: false, burst: 0, month: 0, previous: 4_200 });

      await limiter.reset(key, { previous: true });
      await check(1);
      assert.deepEqual(await read(), { blocked: false, burst: 1, month: 1, previous: 0 });
    });

  test("an unknown limit and a blocking override are named", async () => {
    const limiter = world.open({
      api: { limits: [burst, month], overrides: [{ key: "k*", blocked: true }] },
    });
    await assert.rejects(limiter.reset(key, { limit: "day" }), /"burst", "month".*got "day"/);
    await assert.rejects(limiter.unblock(key), /still blocked by the override "k\*"/);
  });
}
