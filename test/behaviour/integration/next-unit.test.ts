// The headers of a used-up sliding limit state the time of its next unit: in memory and on a real Redis.

import assert from "node:assert/strict";
import { rateLimitHeaders, slidingLog, slidingWindow } from "tidegate";
import { test } from "vitest";
import { inEveryWorld } from "../traps/worlds.ts";

const key = { policy: "api", key: "k" };

inEveryWorld("the next unit", (world) => {
  for (const algorithm of [slidingWindow, slidingLog])
    test(`the last allowed request has the wait of the next one: ${algorithm.name}`, async () => {
      const limiter = world.open({ api: { limits: [algorithm({ limit: 60, window: "1m" })] } });
      // Use half of the limit in the middle of a minute, and the rest 58 s later.
      await world.pass(90_000 - (world.nowMs() % 60_000));
      await limiter.check({ ...key, cost: 30 });
      await world.pass(58_000);

      const { remaining } = await limiter.peek(key);
      const last = await limiter.check({ ...key, cost: remaining });

      assert.equal(last.nextUnitAfterMs, (await limiter.check(key)).retryAfterMs);
      const description = limiter.describe("api");
      assert.equal(rateLimitHeaders(last, description).RateLimit, '"api";r=0;t=2');
      assert.equal(rateLimitHeaders(last, description, "legacy")["X-RateLimit-Reset"], "2");
    });
});
