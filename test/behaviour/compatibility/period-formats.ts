// What version 0.3 has added to the counts of a key: its closed periods, and the billing day of its last check. As with
// story.ts, change neither the calls nor the expectations.

import assert from "node:assert/strict";
import type { Limiter } from "tidegate";
import type { StoredFormat } from "./format.ts";
import { NOW_US } from "./library-formats.ts";
import { type Open, openKeyValues, openRedis, openRows } from "./open-dump.ts";

const ANN = { policy: "billing", key: "ann" };
const BOB = { policy: "billing", key: "bob" };
const EVE = { policy: "billing", key: "eve" };
const YEARLY = { algorithm: "calendar-window", name: "year", limit: 99, per: "year" } as const;

const CALLS_BY_DAY: Record<string, (limiter: Limiter) => Promise<void>> = {
  async "2026-12-25"(limiter) {
    await limiter.check({ ...ANN, cost: 3 });
    await limiter.check({ ...BOB, plan: "moved", cost: 6, billingDay: 20 });
    await limiter.check({ ...EVE, cost: 8 });
  },
  async "2026-12-28"(limiter) {
    await limiter.check({ ...EVE, limits: [YEARLY] });
  },
  async "2027-01-25"(limiter) {
    await limiter.check({ ...ANN, cost: 4 });
    await limiter.reset(ANN);
    await limiter.check({ ...ANN, cost: 2 });
    await limiter.check({ ...BOB, plan: "moved", cost: 1, billingDay: 20 });
  },
};

function periodOf(start: string, end: string, fields: object): object {
  const [periodStart, periodEnd] = [start, end].map((date) => new Date(date).toISOString());
  return { name: "period", limit: 10, periodStart, periodEnd, ...fields };
}

function periodsIn<Dump>(open: Open<Dump>): StoredFormat<Dump> {
  return {
    async record(context) {
      let saved: Dump | undefined;
      for (const [day, makeCalls] of Object.entries(CALLS_BY_DAY)) {
        const { limiter, dump } = await open(context, saved, 1_000 * Date.parse(day));
        await makeCalls(limiter);
        saved = await dump();
      }
      return saved!;
    },

    async read(context, saved) {
      const { limiter } = await open(context, saved, NOW_US);

      // The last period has ended after the key's last call, so it is still stored as a count.
      assert.deepEqual((await limiter.usage(ANN)).closedPeriods, [
        periodOf("2026-12-01", "2027-01-01", { used: 3 }),
        periodOf("2027-01-01", "2027-01-25", { used: 4, closedBy: "reset" }),
        periodOf("2027-01-25", "2027-02-01", { used: 2 }),
      ]);

      // The request has no billing day, so this is the stored one.
      const { limits, closedPeriods } = await limiter.usage(BOB);
      assert.partialDeepStrictEqual(limits, [{ used: 1, periodEnd: "2027-02-20T14:30:00.000Z" }]);
      assert.deepEqual(closedPeriods, [
        periodOf("2026-12-20T14:30Z", "2027-01-20T14:30Z", { used: 6, plan: "moved" }),
      ]);

      assert.deepEqual((await limiter.usage(EVE)).closedPeriods, [
        periodOf("2026-12-01", "2026-12-28", { used: 8, closedBy: "change" }),
        periodOf("2026-12-28", "2027-01-01", { name: "year", limit: 99, used: 1 }),
      ]);
    },
  };
}

export const redisPeriods = periodsIn(openRedis);
export const rowPeriods = periodsIn(openRows);
export const keyValuePeriods = periodsIn(openKeyValues);
