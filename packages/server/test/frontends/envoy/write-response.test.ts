// A response has the header fields of only one descriptor: the strictest.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow, manualClock } from "tidegate";
import { test } from "vitest";
import { isStricter } from "../../../src/frontends/envoy/write-response.ts";

test("of two allowed descriptors, the one with fewer remaining units is stricter", async (t) => {
  const policies = { api: { limits: [fixedWindow({ limit: 10, window: "1m" })] } };
  const limiter = createLimiter({ policies, clock: manualClock() });
  t.onTestFinished(() => limiter.close());

  const busy = await limiter.check({ policy: "api", key: "busy", cost: 8 });
  const quiet = await limiter.check({ policy: "api", key: "quiet", cost: 1 });

  assert.equal(isStricter(busy, quiet), true);
  assert.equal(isStricter(quiet, busy), false);
});
