// Windows as applications use them: with small limits, counted from a key's first request, and passed with each request
// in place of the policy's limits. A "world" is a store with a manual clock, in memory or on Redis.

import assert from "node:assert/strict";
import {
  createLimiter,
  fixedWindow,
  type Limit,
  manualClock,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { test } from "vitest";
import { inEveryWorld } from "../traps/worlds.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

const ada = { policy: "api", key: "ada" };
const fromFirst = (limit: number, window: string) =>
  fixedWindow({ limit, window, start: "first-request" });
const LIMIT_FACTORIES: Record<string, (limit: number, window: string) => Limit> = {
  "fixed windows": fromFirst,
  "sliding windows": (limit, window) => slidingWindow({ limit, window }),
  logs: (limit, window) => slidingLog({ limit, window }),
  buckets: (capacity, window) => tokenBucket({ capacity, refill: `${capacity}/${window}` }),
};

inEveryWorld("windows of applications", (world) => {
  for (const limit of [1, 3, 20, 21, 60])
    test(`an even caller just below ${limit} a minute always passes`, async () => {
      const limiter = world.open({ api: { limits: [slidingWindow({ limit, window: "1m" })] } });
      // Up to a limit of 20, a sliding window is an exact log. Above that it estimates, which can cost one unit.
      const gapMs = Math.ceil(limit > 20 ? MINUTE_MS / (limit - 1) : (MINUTE_MS + 1) / limit);

      for (let call = 0; call < 100; call += 1) {
        assert.ok((await limiter.check(ada)).allowed, `call ${call}`);
        await world.pass(gapMs);
      }
    });

  for (const [name, createLimit] of Object.entries(LIMIT_FACTORIES)) {
    test(`1 in 12 hours means that: ${name}`, async () => {
      const limiter = world.open({ api: { limits: [createLimit(1, "12h")] } });
      // Start at an arbitrary time, away from the boundaries of windows.
      await world.pass(1_234_567);
      await limiter.check(ada);

      await world.pass(12 * HOUR_MS - 1_000);
      assert.equal((await limiter.check(ada)).retryAfterMs, 1_000);

      await world.pass(1_000);
      assert.ok((await limiter.check(ada)).allowed);
    });

    for (const policyWindow of ["1m", "1h", "1d"])
      test(`two unnamed rules on one key count apart, under a policy for ${policyWindow}: ${name}`, async () => {
        const limiter = world.open({ api: { limits: [createLimit(5, policyWindow)] } });
        const passes = async (limit: Limit) =>
          (await limiter.check({ ...ada, limits: [limit] })).allowed;

        const allowedByMinute: number[] = [];
        for (let minute = 0; minute < 3; minute += 1) {
          let allowed = 0;
          for (let call = 0; call < 7; call += 1) {
            const passesBoth =
              (await passes(createLimit(5, "1m"))) && (await passes(createLimit(10, "1d")));
            if (passesBoth) allowed += 1;
          }
          allowedByMinute.push(allowed);
          await world.pass(MINUTE_MS + 1_000);
        }

        // Of the 7 calls in each minute, 5 pass, until the 10 of the day are used up.
        assert.deepEqual(allowedByMinute, [5, 5, 0]);
      });

    test(`other numbers for the same period continue the count: ${name}`, async () => {
      const limiter = world.open({ api: { limits: [createLimit(5, "1m")] } });
      await limiter.check({ ...ada, cost: 8, limits: [createLimit(8, "1d")] });

      const raised = await limiter.check({ ...ada, limits: [createLimit(20, "1d")] });

      assert.equal(raised.remaining, 20 - 8 - 1);
    });
  }
});

function openWith(coordination: "hybrid" | "gossip", limit: Limit) {
  return createLimiter({
    clock: manualClock(),
    coordination,
    policies: { api: { limits: [limit] } },
  });
}

test("hybrid accepts a window from the first request", () => {
  assert.doesNotThrow(() => openWith("hybrid", fromFirst(5, "1m")));
});

test("gossip rejects a window from the first request, and accepts a small sliding one", () => {
  assert.throws(
    () => openWith("gossip", fromFirst(5, "1m")),
    /policies\.api\.limits.*first-request.*central/,
  );

  const { limits } = openWith("gossip", slidingWindow({ limit: 5, window: "1m" })).describe("api");
  assert.equal(limits[0]!.algorithm, "sliding-window");
});
