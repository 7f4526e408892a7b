// What version 0.2 has added to the counts of a key: the spans of a sliding window, and the plan and grants of its last
// check. As with story.ts, change neither the calls nor the expectations.

import assert from "node:assert/strict";
import type { StoredFormat } from "./format.ts";
import { NOW_US } from "./library-formats.ts";
import { type Open, openKeyValues, openRedis, openRows } from "./open-dump.ts";
import { HOUR_MS } from "./story.ts";

const SLIDING = { policy: "sliding", key: "ann" };
const CUSTOMER = { policy: "billing", key: "gia" };

function spansIn<Dump>(open: Open<Dump>): StoredFormat<Dump> {
  return {
    async record(context) {
      let saved: Dump | undefined;
      for (const [hoursAgo, cost] of [
        [20, 10],
        [15, 7],
        [2, 5],
      ] as const) {
        const { limiter, dump } = await open(context, saved, NOW_US - 1_000 * HOUR_MS * hoursAgo);
        assert.ok((await limiter.check({ ...SLIDING, cost })).allowed);
        saved = await dump();
      }

      const { limiter, dump } = await open(context, saved, NOW_US);
      const request = { ...CUSTOMER, plan: "moved" };
      const grants = [limiter.prepareGrant(request, { id: "order-4", units: 5 })];
      assert.ok((await limiter.check({ ...request, grants, cost: 12 })).allowed);
      return dump();
    },

    async read(context, saved) {
      const { limiter } = await open(context, saved, NOW_US);

      // Of 30 units a day, 22 are in use. Each span returns its own a day after they were taken.
      const hoursUntil = async (cost: number) =>
        (await limiter.peek({ ...SLIDING, cost })).retryAfterMs! / HOUR_MS;
      assert.deepEqual(await Promise.all([8, 18, 25, 30].map(hoursUntil)), [0, 4, 9, 22]);

      assert.partialDeepStrictEqual(await limiter.usage(CUSTOMER), {
        plan: "moved",
        limits: [{ limit: 15, granted: 5, used: 12 }],
      });
    },
  };
}

export const redisSpans = spansIn(openRedis);
export const rowSpans = spansIn(openRows);
export const keyValueSpans = spansIn(openKeyValues);
