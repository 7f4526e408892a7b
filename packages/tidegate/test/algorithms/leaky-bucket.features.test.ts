// A leaky bucket beside the other features of a policy.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow, leakyBucket, type PolicyOptions } from "tidegate";
import { test } from "vitest";
import { createManualClock } from "../support/manual-clock.ts";

const request = { policy: "mail", key: "ann" };

function create(options: Partial<PolicyOptions>) {
  const limits = [leakyBucket({ rate: "1/h", queue: 5, name: "queue" })];
  return createLimiter({ policies: { mail: { limits, ...options } }, clock: createManualClock() });
}

test("schedule allows under a shadow policy, however long its queue is", async () => {
  const limiter = create({ shadow: true });
  await limiter.check(request);

  const decision = await limiter.schedule(request, () => {}, { maxWait: "1s" });

  assert.equal(decision.allowed, true);
});

test("schedule takes no slot that is too late, even if the key's last charge had another plan", async () => {
  const limiter = create({
    plans: { bulk: [fixedWindow({ limit: 9, window: "1d", name: "day" })] },
  });
  await limiter.check(request);
  await limiter.check({ ...request, plan: "bulk" });

  const decision = await limiter.schedule(request, () => {}, { maxWait: "1s" });

  assert.equal(decision.allowed, false);
  assert.equal((await limiter.check(request)).delayMs, 3_600_000, "only the first check is ahead");
});
