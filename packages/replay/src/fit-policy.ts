// Adapts a policy to the replay of a log, which has only the time, the caller and perhaps the cost of each request.

import type { Limit, PolicyOptions } from "tidegate";
import { invalid } from "tidegate/internal/options";

const WHY_NO_PERMITS = "a replay lacks the duration of each request";

export interface FittedPolicy {
  /** The policy without the settings that a log cannot answer. */
  readonly policy: PolicyOptions;
  /** The unit of the log's costs, if the limits have one. Limits without a unit then count requests. */
  readonly unit: string | undefined;
  /** Tell the reader of the report how the replay differs from the real policy. */
  readonly notes: readonly string[];
}

/**
 * @param costField the field of the log with the costs, if it has one.
 * @throws TidegateError INVALID_OPTION if the policy cannot be replayed.
 */
export function fitPolicy(written: PolicyOptions, costField: string | undefined): FittedPolicy {
  // A replay shows what the policy would deny, so `shadow` and the warnings of `thresholds` play no part in it. A log
  // does not tell the region of a request.
  const { shadow, thresholds, regions, ...replayable } = written;
  const policy = keepRateLimits(replayable);
  if (policy.limits.length === 0) {
    throw invalid({ path: ["limits"], wrong: "must have a rate limit", remark: WHY_NO_PERMITS });
  }

  const units = [...new Set(policy.limits.flatMap(({ unit }) => unit ?? []))];
  const unit = costField ? chooseUnit(units, costField) : undefined;
  const unitsWithoutCosts = units.filter((name) => name !== unit);
  return { policy, unit, notes: listDifferences(written, unitsWithoutCosts) };
}

function keepRateLimits(policy: PolicyOptions): PolicyOptions {
  const { limits, plans = {}, overrides = [] } = policy;
  return {
    ...policy,
    limits: withoutPermits(limits),
    plans: Object.fromEntries(
      Object.entries(plans).map(([plan, list]) => [plan, withoutPermits(list)]),
    ),
    overrides: overrides.flatMap((override) => {
      if (override.limits === undefined) return override;
      const rateLimits = withoutPermits(override.limits);
      if (override.blocked && rateLimits.length === 0) {
        const { limits: _, ...block } = override;
        return { ...block, only: false };
      }
      return rateLimits.length === 0 ? [] : { ...override, limits: rateLimits };
    }),
  };
}

function holdsPermits({ algorithm }: Limit): boolean {
  return algorithm === "concurrency";
}

function withoutPermits(limits: readonly Limit[]): Limit[] {
  return limits.filter((limit) => !holdsPermits(limit));
}

/** If the limits have several units, the field must have the name of one. */
function chooseUnit(units: readonly string[], costField: string): string | undefined {
  if (units.length <= 1) return units[0];
  if (units.includes(costField)) return costField;
  throw invalid({
    path: ["--cost"],
    expected: `a field that is named ${units.join(" or ")}`,
    got: costField,
  });
}

function listDifferences(written: PolicyOptions, unitsWithoutCosts: readonly string[]): string[] {
  const { limits, regions, plans, overrides = [] } = written;
  const allLimits = [
    limits,
    ...Object.values(plans ?? {}),
    ...overrides.map((override) => override.limits ?? []),
  ].flat();

  const notes: string[] = [];
  if (regions) notes.push("The log is replayed against the whole limit, not the part of a region.");
  if (plans) notes.push("Callers have a plan only if an override of the file gives them one.");
  if (limits.some(({ algorithm }) => algorithm === "leaky-bucket")) {
    notes.push(
      "A leaky bucket also delays requests. Those count as allowed, however long they wait.",
    );
  }
  if (allLimits.some(holdsPermits)) {
    notes.push(`Concurrency limits are left out, because ${WHY_NO_PERMITS}.`);
  }
  if (unitsWithoutCosts.length > 0) {
    const names = unitsWithoutCosts.join(" and ");
    notes.push(
      `The limits on ${names} lack their true costs. Name that field of the log in --cost.`,
    );
  }
  return notes;
}
