// Finds the limits of a request. An override changes those that the request has chosen, and grants raise the result.

import { createBlocked, createUnlimited, type Decision } from "../../decisions/decision.ts";
import type { Cost } from "../../limiter.ts";
import { countedKey } from "../../policy/counted-key.ts";
import type { GrantTable } from "../../policy/grants/grant-table.ts";
import { couldAllow, type LimitSet } from "../../policy/limit-set.ts";
import type { OverrideTable } from "../../policy/overrides/override-table.ts";
import type { Plans } from "../../policy/plans.ts";

/** How a request is decided. */
export interface Target {
  /** If the decision is fixed: the limits without the override. */
  readonly limits: LimitSet;
  /** The decision, if an override blocks the key or makes it unlimited. */
  readonly fixed: Decision | undefined;
  /** The `key` of the override. */
  readonly override: string | undefined;
  /** Milliseconds until other limits apply that could allow the cost; undefined if these could, or none will. */
  readonly laterMs: number | undefined;
  /** Only with `fixed`: from when the overrides allow the key, in microseconds; Infinity for never. */
  readonly blockedUntil?: number;
  /** Whether the override has limits, but replaces and adds none. */
  readonly isUnmatched?: boolean;
}

interface KeyAtTime {
  readonly key: string;
  /** The plan or the limits of the request, or else the policy's own. */
  readonly chosen: LimitSet;
  readonly cost: Cost;
  readonly nowUs: number;
}

export function findTarget(
  { name, overrides, plans }: { name: string; overrides: OverrideTable; plans: Plans },
  grants: GrantTable,
  { key, chosen, cost, nowUs }: KeyAtTime,
): Target {
  const found = overrides.size ? overrides.find(key, nowUs) : undefined;
  const overridden = found?.effect?.over(chosen) ?? chosen;
  const limits = grants.raise(overridden, key, nowUs);
  if (found === undefined)
    return { limits, fixed: undefined, override: undefined, laterMs: undefined };

  const { key: override, unlimited, plan } = found.options;
  const msUntil = (instantUs: number) => Math.ceil((instantUs - nowUs) / 1_000);
  const allowsFrom = () => overrides.allowsFrom(key, found, cost, chosen);
  if (unlimited) {
    const fixed = createUnlimited(name, countedKey(key));
    return { limits, fixed, override, laterMs: undefined, blockedUntil: 0 };
  }
  if (found.options.blocked) {
    const blockedUntil = allowsFrom();
    const fixed = createBlocked(name, countedKey(key), {
      retryMs: msUntil(blockedUntil),
      leftMs: msUntil(found.untilUs),
      shadow: isShadow(chosen),
    });
    return { limits, fixed, override, laterMs: undefined, blockedUntil };
  }
  const withoutOwnLimits = plan ? plans.get(plan)!.assigned : chosen;
  const isUnmatched = found.options.limits !== undefined && overridden === withoutOwnLimits;
  const retryMs = couldAllow(limits, cost) ? Number.POSITIVE_INFINITY : msUntil(allowsFrom());
  const laterMs = Number.isFinite(retryMs) ? retryMs : undefined;
  return { limits, fixed: undefined, override, laterMs, isUnmatched };
}

export function isShadow({ policies }: LimitSet): boolean {
  return policies[0]!.shadow;
}
