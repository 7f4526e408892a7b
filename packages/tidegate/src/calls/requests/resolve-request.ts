// Validates a request, and finds its policy and the limits that apply to it. This file also catches mistakes in a cost
// by unit, such as { tokns: 500 }, which would otherwise go uncounted.
//
// An `entry` is a policy as the application knows it. A `Policy` is the store's view: only the limits of one unit.

import type { CheckRequest, Cost } from "../../limiter.ts";
import { didYouMean, joinWords } from "../../options/options.ts";
import type { Policy } from "../../policy/policy.ts";
import {
  rejectOtherFields,
  requestError,
  validateCost,
  validateKey,
  validateRequest,
} from "../../policy/request.ts";
import type { CallPart } from "../../ports/store.ts";
import type { CallContext } from "../call-context.ts";
import type { PolicyEntry } from "./policy-entry.ts";
import type { Target } from "./target.ts";

/** A valid request with its limits. */
export interface Resolved {
  readonly request: CheckRequest;
  readonly entry: PolicyEntry;
  /** The limits after the request's plan, overrides and grants. */
  readonly target: Target;
  /** The key as it is counted: a long one is hashed. */
  readonly key: string;
  /** Its counters, one for each unit of its limits. A PartList adds them. */
  readonly parts: CallPart[];
}

/**
 * @param earlier the requests before this one in its list.
 * @throws TidegateError INVALID_REQUEST, UNKNOWN_POLICY or LIMITER_CLOSED
 */
export function resolve(
  { entries, entryOf }: CallContext,
  request: CheckRequest,
  earlier: readonly Resolved[] = [],
): Resolved {
  validateRequest(request);
  const entry = entryOf(request.policy);
  const key = validateKey(request.key);
  const { cost = 1 } = request;
  validateCost(cost);
  rejectOtherFields(request);

  let target = entries.target(entry, request, cost);

  // Under an override, the target also tells how long a cost must wait that is too large for the override's limits. A
  // list is charged as one. So if it has earlier requests for this key, we look again with the sum of their costs.
  if (target.override !== undefined && typeof cost === "number") {
    const earlierCost = sumCostsOfKey(earlier, entry, key);
    if (earlierCost > 0) target = entries.target(entry, request, cost + earlierCost);
  }
  return { request, entry, target, key, parts: [] };
}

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

/** Warns if the first request has a cost by unit, although no policy of the call has any unit. */
export function warnIfNoUnit({ warn }: CallContext, requests: readonly Resolved[]): void {
  const { request, entry } = requests[0]!;
  if (typeof request.cost !== "object" || requests.some(knowsAnyUnit)) return;

  const message =
    `A request for policy ${entry.name} has a cost by unit, but none of its limits has a unit, so it is charged ` +
    'a cost of 1. Set the unit on the limit, as in unit: "tokens", or pass a number.';
  warn({ code: "TIDEGATE_NO_UNIT", message });
}

/** A cost by unit counts as 1, as it does for limits without a unit. */
function sumCostsOfKey(requests: readonly Resolved[], entry: PolicyEntry, key: string): number {
  let sum = 0;
  for (const other of requests) {
    if (other.entry !== entry || other.key !== key) continue;

    const { cost } = other.request;
    sum += typeof cost === "number" ? cost : 1;
  }
  return sum;
}

function knowsAnyUnit(resolved: Resolved): boolean {
  // The first test is only a shortcut, which usually saves building the whole list.
  return resolved.target.limits.policies.some(hasUnit) || listKnownUnits(resolved).length > 0;
}

function hasUnit({ unit }: Policy): boolean {
  return unit !== undefined;
}

/** Returns the units of the request's limits, and those of the other plans and overrides of its policy. */
function listKnownUnits({ entry, target }: Resolved): string[] {
  return namedUnitsOf([...target.limits.policies, ...entry.units.values()]);
}

function namedUnitsOf(policies: readonly Policy[]): string[] {
  return policies.map(({ unit }) => unit).filter((unit) => unit !== undefined);
}
