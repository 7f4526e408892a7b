// Catches mistakes in a cost by unit, such as { tokns: 500 }, which would otherwise go uncounted.
//
// A request's `target` has the limits that apply to it, as one `Policy` for each unit. Its `entry` is its whole policy,
// which also knows the units of all plans and overrides.

import type { Cost } from "../../limiter.ts";
import { didYouMean, joinWords } from "../../options/options.ts";
import type { Policy } from "../../policy/policy.ts";
import { requestError } from "../../policy/request.ts";
import type { Resolved } from "./resolve-request.ts";

/**
 * Rejects a cost that lacks a unit of the limits, and also has a unit that the policy does not know. An unknown unit
 * alone is no error, because its limit may have been removed while the application runs.
 */
export function rejectMisspeltUnit(
  resolved: Resolved,
  cost: Cost | undefined,
  field: string,
): void {
  if (typeof cost !== "object") return;

  const { policies } = resolved.target.limits;
  const hasAllUnits = policies.every(({ unit }) => unit === undefined || Object.hasOwn(cost, unit));
  if (hasAllUnits) return;

  const knownUnits = listKnownUnits(resolved);
  const unknown = Object.keys(cost).find((unit) => !knownUnits.includes(unit));
  if (unknown === undefined) return;

  const needed = namedUnitsOf(policies);
  throw requestError(field, `given in ${joinWords(needed)}`, unknown, didYouMean(unknown, needed));
}

/** Returns the units of the request's limits, and those of the other plans and overrides of its policy. */
function listKnownUnits({ entry, target }: Resolved): string[] {
  return namedUnitsOf([...target.limits.policies, ...entry.units.values()]);
}

function namedUnitsOf(policies: readonly Policy[]): string[] {
  return policies.map(({ unit }) => unit).filter((unit) => unit !== undefined);
}
