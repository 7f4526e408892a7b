// Rejects two kinds of request that would be allowed without counting what their caller meant to count:
//
//   a cost by unit, such as { tokens: 500 }, if no limit of the call has a unit
//   a check that meets only concurrency limits, because a check holds no permit
//
// The developer sees that error at the first request. But the caller's code may have been right until an operator
// changed the policy or added an override. That must not fail all its requests, so they are served with a warning.

import { invalid } from "../../options/problem.ts";
import { hasOnlyPermits } from "../../ports/parts.ts";
import type { Part } from "../../ports/store.ts";
import type { PartList } from "./parts.ts";
import { countsUnits } from "./policy-entry.ts";
import type { Resolved } from "./resolve-request.ts";

/** @throws TidegateError INVALID_REQUEST */
export function rejectCostWithoutUnit({ context, requests }: PartList): void {
  const byUnit = requests.find(({ request }) => typeof request.cost === "object");
  if (byUnit === undefined || context.isFallback || requests.some(hasUnitNow)) return;

  const mistake = `is given by unit, but no limit of the policy ${byUnit.entry.name} has a unit`;
  const remedy = 'set the unit on the limit, as in unit: "tokens", or pass a number';

  const hadUnit = requests.some(({ entry }) => countsUnits(entry.units.values()));
  if (!hadUnit) throw invalid({ path: ["cost"], wrong: mistake, remedy }, "INVALID_REQUEST");

  const message =
    `Since a change, a request's cost ${mistake}. ` +
    `It counts 1, and may be rejected after a restart: ${remedy}.`;
  context.warn({ code: "TIDEGATE_INEFFECTIVE_CHANGE", message });
}

/**
 * Call it only for a check.
 * @throws TidegateError INVALID_REQUEST
 */
export function rejectCheckOfPermits({ context, requests, parts }: PartList): void {
  const isUncounted = parts.length > 0 && parts.every(needsOnlyPermits);
  if (!isUncounted || context.isFallback) return;

  // A key that an override blocks or makes unlimited has no parts.
  const counted = requests.filter((request) => request.parts.length > 0);
  const { name } = counted[0]!.entry;
  const mistake = `${name} has only concurrency limits for this request, and a check holds no permit`;
  const remedy = "use schedule, or reserve and settle";

  if (!counted.some(mayHaveChanged)) {
    throw invalid({ path: ["policy"], wrong: mistake, remedy }, "INVALID_REQUEST");
  }

  const message = `Since a change or an override, the policy ${mistake}. Undo that, or ${remedy}.`;
  context.warn({ code: "TIDEGATE_INEFFECTIVE_CHANGE", message });
}

/** The unit may be that of another plan or override, because one piece of code serves them all. */
function hasUnitNow({ entry, target }: Resolved): boolean {
  return entry.hasUnits || countsUnits(target.limits.policies);
}

function needsOnlyPermits({ policy, cost }: Part): boolean {
  return cost > 0 && hasOnlyPermits(policy);
}

function mayHaveChanged({ entry, target }: Resolved): boolean {
  return target.override !== undefined || entry.hadRateLimits;
}
