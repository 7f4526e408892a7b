// The results of prepareGrant(), which applications save in their own databases, and pass with later requests.

import assert from "node:assert/strict";
import { createLimiter, type Grant, manualClock } from "tidegate";
import type { StoredFormat } from "./format.ts";
import { START } from "./story.ts";

const DAY_MS = 86_400_000;
const DAY = { algorithm: "calendar-window", name: "day", limit: 10, per: "day" } as const;
const MONTH = { algorithm: "calendar-window", name: "month", limit: 100, per: "month" } as const;

const ANN = { policy: "api", key: "ann" };
/** A grant has the hash of such a long key. */
const LONG = { policy: "api", key: "x".repeat(300) };

export function openShop() {
  const clock = manualClock(new Date(START));
  const plans = { renamed: [DAY, { ...MONTH, name: "quota", limit: 200 }] };
  const limiter = createLimiter({ clock, policies: { api: { limits: [DAY, MONTH], plans } } });
  return { clock, limiter };
}

export const savedGrants: StoredFormat<Grant[]> = {
  async record() {
    const { limiter } = openShop();
    return [
      limiter.prepareGrant(ANN, { id: "today", units: 1, limit: "day" }),
      limiter.prepareGrant(ANN, { id: "february", units: 20, limit: "month" }),
      limiter.prepareGrant(ANN, {
        id: "until 15th",
        units: 300,
        limit: "month",
        periodEnd: "2027-02-15T00:00Z",
      }),
      limiter.prepareGrant(ANN, {
        id: "january",
        units: 4_000,
        limit: "month",
        at: "2027-01-20T00:00Z",
      }),
      limiter.prepareGrant(LONG, { id: "long key", units: 5, limit: "month" }),
    ];
  },
  async read(_, grants) {
    const { clock, limiter } = openShop();
    const limitsOf = async (request: typeof ANN & { plan?: string }) =>
      (await limiter.usage({ ...request, grants })).limits.map(({ limit }) => limit);

    assert.deepEqual(await limitsOf(ANN), [10 + 1, 100 + 20 + 300]);
    assert.deepEqual(await limitsOf({ ...ANN, plan: "renamed" }), [10 + 1, 200 + 20 + 300]);
    assert.deepEqual(await limitsOf(LONG), [10, 100 + 5]);

    clock.advanceMs(14 * DAY_MS);
    assert.deepEqual(await limitsOf(ANN), [10, 100 + 20], "on 16 February");
    clock.advanceMs(14 * DAY_MS);
    assert.deepEqual(await limitsOf(ANN), [10, 100], "in March");
  },
};
