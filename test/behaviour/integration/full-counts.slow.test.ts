// Windows and logs count all spent units, also beyond their limit (promise 10), so a raised limit hands out none of
// them again. Units get beyond a limit in three ways: a soft limit allows them, `chargeDenied` charges them, or a
// reservation is settled above its estimate. The tests use one key, in memory and on Redis.

import assert from "node:assert/strict";
import { type Limit, slidingLog, tokenBucket } from "tidegate";
import { test } from "vitest";
import { MAX_UNITS } from "../../../packages/tidegate/src/options/options.ts";
import type { Policy } from "../../../packages/tidegate/src/policy/policy.ts";
import { inEveryStore, partOf, policyOf } from "./every-store.ts";

const RULES = [
  { algorithm: "fixed-window", window: "1d" },
  { algorithm: "sliding-window", window: "1d" },
  { algorithm: "sliding-log", window: "1d" },
  { algorithm: "calendar-window", per: "month" },
];
const DAY_MS = 86_400_000;

inEveryStore("spent units", ({ check, peek, run, pass }) => {
  const chargeEvenIfDenied = (policy: Policy, cost: number) =>
    run({ kind: "take", parts: [partOf(policy, cost)], chargeDenied: true });
  const reserve = (policy: Policy, cost: number, id: string) =>
    run({ kind: "take", parts: [partOf(policy, cost)], record: { id, ttlUs: 60_000_000 } });
  const settle = (policy: Policy, used: number, id: string) =>
    run({ kind: "settle", parts: [{ ...partOf(policy), used }], id });

  for (const rule of RULES) {
    const upTo = (limit: number, { soft = false } = {}) =>
      policyOf([{ ...rule, limit, soft, name: "quota" } as Limit]);
    /** Reads the count under a limit that is too high to cut it off. */
    const used = async () => 1_000_000 - (await peek(upTo(1_000_000))).remaining;

    test(`a soft limit counts its overage: ${rule.algorithm}`, async () => {
      const soft = upTo(10_000, { soft: true });
      for (let time = 0; time < 4; time += 1) await check(soft, 3_000);
      assert.equal(await used(), 4 * 3_000);

      await reserve(soft, 500, "less");
      await reserve(soft, 500, "more");
      await settle(soft, 100, "less");
      await settle(soft, 20_000, "more");
      assert.equal(await used(), 12_000 + 100 + 20_000);
    });

    test(`a raise hands out no units that were charged afterwards: ${rule.algorithm}`, async () => {
      await chargeEvenIfDenied(upTo(1_000), 5_000);

      assert.equal((await check(upTo(3_000))).allowed, false);
      assert.equal(await used(), 5_000);
    });

    test(`a raised limit takes over a whole settlement: ${rule.algorithm}`, async () => {
      await reserve(upTo(1_000), 1, "job");
      await settle(upTo(1_000), 5_000, "job");

      assert.equal((await check(upTo(9_000))).remaining, 9_000 - 5_000 - 1);
    });

    test(`the largest costs cannot overflow a count: ${rule.algorithm}`, async () => {
      for (let time = 0; time < 12; time += 1) {
        await chargeEvenIfDenied(upTo(10), MAX_UNITS);
        await check(upTo(10, { soft: true }), MAX_UNITS);
        assert.equal((await check(upTo(10))).allowed, false);
      }

      await pass(31 * DAY_MS);
      assert.equal((await check(upTo(10))).remaining, 9);
    });
  }

  test("a bucket keeps its floor", async () => {
    const bucket = (capacity: number, { soft = false } = {}) =>
      policyOf([tokenBucket({ capacity, refill: "1/h", soft })]);
    // A soft bucket stops at 0, and a charge leaves a debt of at most one capacity.
    await check(bucket(10, { soft: true }), 50);
    assert.equal((await peek(bucket(100))).remaining, 100 - 10);

    await chargeEvenIfDenied(bucket(10), 50);
    assert.equal((await peek(bucket(100))).remaining, 100 - 2 * 10);
  });

  test("a soft log counts steady traffic to within a hundredth of its window", async () => {
    const log = (limit: number) => policyOf([slidingLog({ limit, window: "100s", soft: true })]);
    for (let time = 1; time <= 500; time += 1) {
      await pass(500);
      await check(log(3));

      // The window is full after 200 requests. From then on, read every twentieth count.
      if (time < 200 || time % 20 > 0) continue;
      const used = 1_000 - (await peek(log(1_000))).remaining;
      assert.ok(used >= 200 && used <= 202, `${used} units after ${time} requests`);
    }
  });
});
