// Validates a request, and finds its policy and its limits. Also reports the fields of a request that no limit uses.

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
import type { LimiterPolicy } from "./policy-entries.ts";
import type { Target } from "./target.ts";

/** A valid request with its limits. */
export interface Resolved {
  readonly request: CheckRequest;
  readonly entry: LimiterPolicy;
  readonly target: Target;
  /** The key as it is counted. */
  readonly key: string;
  /** One for each unit of its limits. A PartList adds them. */
  readonly parts: CallPart[];
}

/**
 * @param earlier the requests before it in its list.
 * @throws TidegateError INVALID_REQUEST, or as `entryOf`.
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
  // The time to retry after an override depends on the cost of all requests for the key.
  if (target.override !== undefined && typeof cost === "number") {
    const sum = cost + costOfKey(earlier, entry, key);
    if (sum > cost) target = entries.target(entry, request, sum);
  }
  return { request, entry, target, key, parts: [] };
}

/** Returns the cost of the requests for a policy and key, as limits without a unit count it. */
function costOfKey(requests: readonly Resolved[], entry: LimiterPolicy, key: string): number {
  const costs = requests
    .filter((request) => request.entry === entry && request.key === key)
    .map(({ request: { cost } }) => (typeof cost === "number" ? cost : 1));
  return costs.reduce((sum, cost) => sum + cost, 0);
}

/** Returns the limits of a request, and those that its policy has for other units. */
function knownLimits({ entry, target }: Resolved): Policy[] {
  return [...target.limits.policies, ...entry.units.values()];
}

/**
 * Rejects a cost that lacks a unit of the limits, and has one that the policy does not know. An unknown unit alone is
 * no error: its limit may have been removed while the application runs.
 */
export function rejectMisspelt(resolved: Resolved, cost: Cost | undefined, field: string): void {
  if (typeof cost !== "object") return;
  const { policies } = resolved.target.limits;
  if (policies.every(({ unit }) => unit === undefined || Object.hasOwn(cost, unit))) return;
  const known = knownLimits(resolved).map(({ unit }) => unit);
  const unknown = Object.keys(cost).find((unit) => !known.includes(unit));
  if (unknown === undefined) return;
  const units = policies.flatMap(({ unit }) => unit ?? []);
  throw requestError(field, `given in ${joinWords(units)}`, unknown, didYouMean(unknown, units));
}

/** Reports a cost by unit that no limit of the call uses. */
export function warnIfNoUnit({ warn }: CallContext, requests: readonly Resolved[]): void {
  const { request, entry } = requests[0]!;
  if (typeof request.cost === "object" && !requests.some(hasUnit)) {
    const message =
      `A request for policy ${entry.name} has a cost by unit, but none of its limits has a unit, so it is charged ` +
      'a cost of 1. Set the unit on the limit, as in unit: "tokens", or pass a number.';
    warn({ code: "TIDEGATE_NO_UNIT", message });
  }
}

function hasUnit(request: Resolved): boolean {
  const isNamed = ({ unit }: Policy) => unit !== undefined;
  return request.target.limits.policies.some(isNamed) || knownLimits(request).some(isNamed);
}
