// Finds the "target" of a request: the limits that decide it. There are three steps:
//
//   1. The request chooses a plan or brings its own limits. Otherwise, those of the policy apply.
//   2. An override for the key may replace them. It may also block the key or make it unlimited, which fixes the
//      decision without a store.
//   3. Grants add extra units to the calendar windows of the result.

import { createBlocked, createUnlimited, type Decision } from "../../decisions/decision.ts";
import type { Cost } from "../../limiter.ts";
import { countedKey } from "../../policy/counted-key.ts";
import type { GrantTable } from "../../policy/grants/grant-table.ts";
import { couldAllow, type LimitSet } from "../../policy/limit-set.ts";
import type { OverrideTable } from "../../policy/overrides/override-table.ts";
import type { Plans } from "../../policy/plans.ts";

export interface Target {
  /** If the decision is fixed, these are the limits that the key would have without the override. */
  readonly limits: LimitSet;
  /** The decision, if an override blocks the key or makes it unlimited. */
  readonly fixed: Decision | undefined;
  /** The key or pattern of the override that applies. */
  readonly override: string | undefined;
  /** Only if the override's limits are too small for the cost: milliseconds until others apply that could allow it. */
  readonly laterMs: number | undefined;
  /** Only with `fixed`: from when the overrides allow the key, in microseconds; Infinity for never. */
  readonly blockedUntil?: number;
  /** Whether the override has limits that neither replace nor add any, which deserves a warning. */
  readonly isUnmatched?: boolean;
}

interface PolicyRules {
  readonly name: string;
  readonly overrides: OverrideTable;
  readonly plans: Plans;
}

interface TargetQuery {
  readonly key: string;
  /** The result of step 1. */
  readonly chosen: LimitSet;
  readonly cost: Cost;
  readonly nowUs: number;
}

export function findTarget(
  { name, overrides, plans }: PolicyRules,
  grants: GrantTable,
  { key, chosen, cost, nowUs }: TargetQuery,
): Target {
  const found = overrides.size > 0 ? overrides.find(key, nowUs) : undefined;
  const overridden = found?.effect?.over(chosen) ?? chosen;
  const limits = grants.raise(overridden, key, nowUs);
  if (found === undefined) {
    return { limits, fixed: undefined, override: undefined, laterMs: undefined };
  }

  const { key: override, unlimited, blocked, plan } = found.options;
  if (unlimited) {
    const fixed = createUnlimited(name, countedKey(key));
    return { limits, fixed, override, laterMs: undefined, blockedUntil: 0 };
  }

  if (blocked) {
    // Another override may follow this one, so the request may have to wait beyond its end.
    const blockedUntil = overrides.allowsFrom(key, found, cost, chosen);
    const fixed = createBlocked(name, countedKey(key), {
      retryMs: msBetween(nowUs, blockedUntil),
      leftMs: msBetween(nowUs, found.untilUs),
      shadow: isShadow(chosen),
    });
    return { limits, fixed, override, laterMs: undefined, blockedUntil };
  }

  let laterMs: number | undefined;
  if (!couldAllow(limits, cost)) {
    const allowedFromUs = overrides.allowsFrom(key, found, cost, chosen);
    if (Number.isFinite(allowedFromUs)) laterMs = msBetween(nowUs, allowedFromUs);
  }

  const beforeOwnLimits = plan ? plans.get(plan)!.assigned : chosen;
  const isUnmatched = found.options.limits !== undefined && overridden === beforeOwnLimits;
  return { limits, fixed: undefined, override, laterMs, isUnmatched };
}

/** Whether the limits only report denials, and allow every request. All units of a policy agree on that. */
export function isShadow({ policies }: LimitSet): boolean {
  return policies[0]!.shadow;
}

function msBetween(fromUs: number, toUs: number): number {
  return Math.ceil((toUs - fromUs) / 1_000);
}
