// A response has the header fields of only one descriptor: the strictest.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow, manualClock } from "tidegate";
import { test } from "vitest";
import { isStricter } from "../../../src/frontends/envoy/write-response.ts";

test("of two denied descriptors, the one with the longer wait is stricter", async (t) => {
  const policies = {
    minute: { limits: [fixedWindow({ limit: 1, window: "1m", start: "first-request" })] },
    hour: { limits: [fixedWindow({ limit: 10, window: "1h", start: "first-request" })] },
  };
  const limiter = createLimiter({ policies, clock: manualClock() });
  t.onTestFinished(() => limiter.close());
  const checkTwice = async (policy: keyof typeof policies, cost: number) => {
    await limiter.check({ policy, key: "k", cost });
    return limiter.check({ policy, key: "k", cost });
  };

  // The longer wait has more units left, which must not matter.
  const short = await checkTwice("minute", 1);
  const long = await checkTwice("hour", 6);
  const never = await checkTwice("minute", 2);

  assert.deepEqual([isStricter(long, short), isStricter(short, long)], [true, false]);
  assert.deepEqual([isStricter(never, long), isStricter(long, never)], [true, false]);
});

test("of two allowed descriptors, the one with fewer remaining units is stricter", async (t) => {
  const policies = { api: { limits: [fixedWindow({ limit: 10, window: "1m" })] } };
  const limiter = createLimiter({ policies, clock: manualClock() });
  t.onTestFinished(() => limiter.close());

  const busy = await limiter.check({ policy: "api", key: "busy", cost: 8 });
  const quiet = await limiter.check({ policy: "api", key: "quiet", cost: 1 });

  assert.equal(isStricter(busy, quiet), true);
  assert.equal(isStricter(quiet, busy), false);
});
