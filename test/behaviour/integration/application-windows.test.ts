// Windows as applications use them: small, from a key's first request, and chosen by each request.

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

const ada = { policy: "api", key: "ada" };
const fromFirst = (limit: number, window: string) =>
  fixedWindow({ limit, window, start: "first-request" });
const RULES: Record<string, (limit: number, window: string) => Limit> = {
  "fixed windows": fromFirst,
  "sliding windows": (limit, window) => slidingWindow({ limit, window }),
  logs: (limit, window) => slidingLog({ limit, window }),
  buckets: (capacity, window) => tokenBucket({ capacity, refill: `${capacity}/${window}` }),
};

inEveryWorld("windows of applications", (world) => {
  for (const limit of [1, 3, 20, 21, 60])
    test(`an even caller just below ${limit} a minute always passes`, async () => {
      const limiter = world.open({ api: { limits: [slidingWindow({ limit, window: "1m" })] } });
      for (let call = 0; call < 100; call += 1) {
        assert.ok((await limiter.check(ada)).allowed, `call ${call}`);
        await world.pass(Math.ceil(limit > 20 ? 60_000 / (limit - 1) : 60_001 / limit));
      }
    });

  for (const [name, rule] of Object.entries(RULES)) {
    test(`1 in 12 hours means that: ${name}`, async () => {
      const limiter = world.open({ api: { limits: [rule(1, "12h")] } });
      await world.pass(1_234_567);
      await limiter.check(ada);
      await world.pass(12 * 3_600_000 - 1_000);
      assert.equal((await limiter.check(ada)).retryAfterMs, 1_000);
      await world.pass(1_000);
      assert.ok((await limiter.check(ada)).allowed);
    });

    for (const usual of ["1m", "1h", "1d"])
      test(`two unnamed rules on one key count apart, under a policy for ${usual}: ${name}`, async () => {
        const limiter = world.open({ api: { limits: [rule(5, usual)] } });
        const passes = async (limit: Limit) =>
          (await limiter.check({ ...ada, limits: [limit] })).allowed;
        const allowed = [0, 0, 0];
        for (const minute of allowed.keys()) {
          for (let call = 0; call < 7; call += 1)
            if ((await passes(rule(5, "1m"))) && (await passes(rule(10, "1d"))))
              allowed[minute]! += 1;
          await world.pass(61_000);
        }
        assert.deepEqual(allowed, [5, 5, 0]);
      });

    test(`other numbers for the same period continue the count: ${name}`, async () => {
      const limiter = world.open({ api: { limits: [rule(5, "1m")] } });
      await limiter.check({ ...ada, cost: 8, limits: [rule(8, "1d")] });
      assert.equal((await limiter.check({ ...ada, limits: [rule(20, "1d")] })).remaining, 11);
    });
  }
});

test("only gossip rejects a window from the first request, and both it and hybrid accept a small sliding one", () => {
  for (const [coordination, algorithm] of [
    ["hybrid", "sliding-log"],
    ["gossip", "sliding-window"],
  ] as const) {
    const open = (limit: Limit) =>
      createLimiter({ clock: manualClock(), coordination, policies: { api: { limits: [limit] } } });
    if (coordination === "hybrid") open(fromFirst(5, "1m"));
    else
      assert.throws(
        () => open(fromFirst(5, "1m")),
        /policies\.api\.limits.*first-request.*central/,
      );
    const { limits } = open(slidingWindow({ limit: 5, window: "1m" })).describe("api");
    assert.equal(limits[0]!.algorithm, algorithm);
  }
});
