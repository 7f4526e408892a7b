// A limiter whose policy "ai" counts four units: requests, tokens, money and concurrent streams. The policy "jobs" has
// only permits. In its store, the first letter of a key is its Cluster slot.

import assert from "node:assert/strict";
import {
  concurrency,
  fixedWindow,
  type Limiter,
  type PolicyOptions,
  tokenBucket,
  type Warning,
} from "tidegate";
import { wrapStore } from "tidegate/internal";
import { createManualClock } from "../../support/manual-clock.ts";
import { createSharedStore } from "../../support/shared-store.ts";
import { createTestLimiter } from "../../support/test-limiter.ts";

export const ai = { policy: "ai", key: "ann" };
export const cost = { tokens: 1_200, microdollars: 830 };
const streams = concurrency({ name: "streams", limit: 3, ttl: "30s" });
export const limits = [
  fixedWindow({ name: "requests", limit: 10, window: "1d" }),
  tokenBucket({ name: "tokens", unit: "tokens", capacity: 10_000, refill: "1/d" }),
  fixedWindow({ name: "money", unit: "microdollars", limit: 2_000, window: "1d" }),
  streams,
];

/** Creates the limiter. `warnings` has the codes of its warnings, except those about a failed store. */
export function setUp(options: Partial<PolicyOptions> = {}) {
  const clock = createManualClock();
  const store = createSharedStore(clock, { slots: true });
  const warnings: string[] = [];
  const telemetry = {
    onWarning: ({ code }: Warning) => {
      if (code !== "TIDEGATE_STORE_FAILED") warnings.push(code);
    },
  };
  const policies = { ai: { limits, ...options }, jobs: { limits: [streams] } };
  return {
    ...createTestLimiter(policies, { clock, store: wrapStore(store), telemetry }),
    store,
    warnings,
  };
}

/** Returns the remaining units of the four limits, by name. */
export async function remainingOf(limiter: Limiter, key = "ann") {
  const status = await limiter.peek({ ...ai, key });
  assert.equal(status.limits.length, limits.length);
  const [requests, tokens, money, permits] = status.limits.map(({ remaining }) => remaining);
  return { requests, tokens, money, streams: permits };
}

export const UNUSED = { requests: 10, tokens: 10_000, money: 2_000, streams: 3 };

/** The remaining units after one reservation of `cost`. */
export const RESERVED = {
  requests: UNUSED.requests - 1,
  tokens: UNUSED.tokens - cost.tokens,
  money: UNUSED.money - cost.microdollars,
  streams: UNUSED.streams - 1,
};

/** The remaining units after that reservation was settled with some tokens. The money stays as estimated. */
export function settledWith({ tokens }: { tokens: number }) {
  return { ...RESERVED, tokens: UNUSED.tokens - tokens, streams: UNUSED.streams };
}
