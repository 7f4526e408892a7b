// One key in an empty store, which the contracts of changed limits call under different policies. The clock is manual,
// and all times are milliseconds.

import { fixedWindow, type Limit, slidingLog, slidingWindow, tokenBucket } from "tidegate";
import type { ComparedStore } from "tidegate-test-support/hold-equal";
import { createLimitSet } from "../../../packages/tidegate/src/policy/limit-set.ts";
import { readLimits } from "../../../packages/tidegate/src/policy/named-limits.ts";
import { createChooser, createPlans } from "../../../packages/tidegate/src/policy/plans.ts";
import type { Policy } from "../../../packages/tidegate/src/policy/policy.ts";
import { readBase } from "../../../packages/tidegate/src/policy/policy-settings.ts";
import {
  createServerClock,
  type ManualClock,
} from "../../../packages/tidegate/test/support/manual-clock.ts";

const MIDNIGHT_US = Date.UTC(2026, 2, 1) * 1_000;
export const MINUTE = 60_000;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;

export const sliding = (limit: number, ms: number) => slidingWindow({ limit, window: `${ms}ms` });
export const fixed = (limit: number, ms: number) => fixedWindow({ limit, window: `${ms}ms` });
export const fromFirst = (limit: number, ms: number) =>
  fixedWindow({ limit, window: `${ms}ms`, start: "first-request" });
export const log = (limit: number, ms: number) => slidingLog({ limit, window: `${ms}ms` });
export const bucket = (capacity: number, ms: number) =>
  tokenBucket({ capacity, refill: `${capacity}/${ms}ms` });
export const WINDOWS = [sliding, fixed, fromFirst, log];
export const ALGORITHMS = [...WINDOWS, bucket];

/** Returns a function that gives the policy for a request's plan or limits, as a limiter would choose it. */
export function chooserOf(limits: Limit[], plans: Record<string, Limit[]> = {}) {
  // With `isExact`, small sliding windows become logs.
  const base = { ...readBase("api", { limits }), isExact: true };
  const read = readLimits("api", "limits", limits);
  const standard = createLimitSet({ base, plan: undefined, choice: "" }, read);
  const choose = createChooser(standard, createPlans(standard, plans));
  return (choice: Parameters<typeof choose>[0]) => choose(choice).policies[0]!;
}

export const policyOf = (...limits: Limit[]) => chooserOf(limits)({});

export type OpenStore = (clock: ManualClock) => ComparedStore;

/** Opens a key of an empty store. Times are milliseconds since midnight. */
export async function openKey(openStore: OpenStore) {
  const clock = createServerClock(MIDNIGHT_US);
  const place = openStore(clock);
  await place.clear();
  const store = place.open();

  async function setTime(ms: number) {
    clock.setUs(MIDNIGHT_US + 1_000 * ms);
    await place.setClock?.();
  }

  async function check(ms: number, policy: Policy, cost = 1) {
    await setTime(ms);
    return store.check({ policy, key: "k", cost });
  }

  async function peek(ms: number, policy: Policy, cost: number) {
    await setTime(ms);
    return store.peek({ policy, key: "k", cost });
  }

  /** Uses the policies in turn, and returns the number of allowed requests. */
  async function countAllowed(policies: Policy[], { count = 0, from = 0, every = 0 }) {
    let allowed = 0;
    for (let sent = 0; sent < count; sent += 1) {
      const decision = await check(from + sent * every, policies[sent % policies.length]!);
      if (decision.allowed) allowed += 1;
    }
    return allowed;
  }

  async function reserve(ms: number, policy: Policy, cost: number) {
    await setTime(ms);
    const record = { id: "r", ttlUs: 1_000 * MINUTE, holds: true };
    await store.run({
      kind: "take",
      parts: [{ policy, key: "k", cost }],
      record,
      receiptUs: record.ttlUs,
    });
  }

  const settle = (policy: Policy, used: number) =>
    store.run({ kind: "settle", id: "r", parts: [{ policy, key: "k", cost: 0, used }] });

  return { check, peek, countAllowed, reserve, settle };
}
