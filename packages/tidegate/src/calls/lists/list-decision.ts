// Combines the decisions of a call's parts into one decision, and reports it.

import { HELD_RETRY_US } from "../../algorithms/state/holds.ts";
import { combineShared } from "../../decisions/combine.ts";
import {
  type Decision,
  isCounted,
  withCrossed,
  withoutStoreFields,
} from "../../decisions/decision.ts";
import type { Cost } from "../../limiter.ts";
import type { Crossing } from "../../policy/crossings.ts";
import { costOf } from "../../policy/limit-set.ts";
import type { Policy } from "../../policy/policy.ts";
import type { WaiterHint } from "../../policy/request.ts";
import { withoutUnit } from "../../ports/parts.ts";
import type { CallPart } from "../../ports/store.ts";
import type { PartList } from "../requests/parts.ts";
import type { Resolved } from "../requests/resolve-request.ts";
import { isShadow } from "../requests/target.ts";
import { isReported } from "../waiting/keeps-waiting.ts";

/** Returns the decision of a call whose parts have theirs. */
export function buildListDecision(list: PartList): Decision {
  let crossed: Crossing[] | undefined;
  // Only the whole has the crossings, because several requests may share a part.
  for (const part of list.parts) {
    part.decision &&= withoutStoreFields(part.decision);
    if (part.decision?.crossed === undefined) continue;
    // A settlement also has parts for units whose limits are not in force.
    if (list.requests.some(({ parts }) => parts.includes(part)))
      crossed = [...(crossed ?? []), ...part.decision.crossed];
    part.decision = withCrossed(part.decision);
  }
  return withCrossed(combineRequests(list), crossed);
}

function combineRequests(list: PartList): Decision {
  const { requests } = list;
  if (!list.isList) return decisionOfRequest(requests[0]!, list)!;
  const parts = requests.map((request) => decisionOfRequest(request, list));
  // The numbers of a shadow policy must not reach its clients.
  const rank = (decision: Decision, index: number) =>
    isShadow(requests[index]!.target.limits) ? Number.MAX_VALUE : decision.remaining;
  return { ...combineShared(parts, rank), parts };
}

/**
 * Like buildListDecision(), and reports it with the cost of its own key, and the units that other keys were charged.
 */
export function reportDecision(list: PartList, waiter?: WaiterHint): Decision {
  const decision = buildListDecision(list);
  const { decided, telemetry } = list.context;
  if (decided === undefined && telemetry?.alsoCharged === undefined) return decision;
  if (!isReported(decision, waiter)) return decision;
  let ownCost = 0;
  let byUnit: Cost | undefined;
  for (const { entry, key, request, target } of list.requests) {
    let { cost = 1 } = request;
    const isOwn = entry.name === decision.policy && key === decision.key;
    if (typeof cost === "object") {
      if (isOwn) byUnit = cost;
      cost = costOf(reportedPolicy(target.limits.policies, decision), cost);
    }
    if (isOwn) ownCost += cost;
    else if (decision.allowed) telemetry?.alsoCharged?.(entry.name, key, cost);
  }
  decided?.(decision, ownCost, byUnit);
  return decision;
}

/** Chooses the unit of a reported cost. All allowed requests have the same one, so that their costs can be added. */
function reportedPolicy(policies: readonly Policy[], { allowed, limitName }: Decision): Policy {
  for (const policy of policies)
    if (!allowed && policy.limitNames.includes(limitName)) return policy;
  for (const policy of policies) if (policy.unit !== undefined) return policy;
  return policies[0]!;
}

/** Undefined if the request was not decided, because another one of its list was denied. */
function decisionOfRequest(resolved: Resolved, list: PartList): Decision | undefined {
  const { entry, target, parts } = resolved;
  if (target.fixed !== undefined) return target.fixed;
  const combined =
    (parts.length === 1 ? withRetryHint(parts[0]!) : combineUnits(parts)) ??
    findDenial(list.parts, entry.name, resolved.key);
  if (combined === undefined) return undefined;
  // No wait helps under these limits, but later ones could allow the cost.
  const isLater = combined.retryAfterMs === null && target.laterMs !== undefined;
  if (combined.policy === entry.name && !isLater) return combined;
  return {
    ...combined,
    policy: entry.name,
    retryAfterMs: isLater ? target.laterMs! : combined.retryAfterMs,
  };
}

/** The remaining amounts of different units can only be compared as shares. */
function combineUnits(parts: readonly CallPart[]): Decision | undefined {
  const decisions = parts.map(withRetryHint);
  const isKnown =
    !decisions.includes(undefined) || decisions.some((decision) => decision?.allowed === false);
  return isKnown
    ? combineShared(decisions, ({ remaining, limit }) => remaining / (limit || 1))
    : undefined;
}

/** Returns a denial of a key under any unit of a count. A node may have cached its block for another unit. */
function findDenial(parts: readonly CallPart[], count: string, key: string): Decision | undefined {
  const denied = parts.filter((part) => part.decision?.allowed === false && part.key === key);
  return denied.find(({ policy }) => withoutUnit(policy.name) === count)?.decision;
}

/** The store's wait for a permit ends with a ttl. Most permits are released long before that. */
function withRetryHint({ policy, decision }: CallPart): Decision | undefined {
  if (!policy.hasPermits || !lacksPermit({ policy, decision })) return decision;
  const retryAfterMs = Math.min(decision!.retryAfterMs!, HELD_RETRY_US / 1_000);
  return { ...decision!, retryAfterMs, onlyHeld: true };
}

/** Whether a concurrency limit denies a part until a permit is released. */
export function lacksPermit({ policy, decision }: Pick<CallPart, "policy" | "decision">): boolean {
  if (!decision?.retryAfterMs || !isCounted(decision)) return false;
  return policy.limits[policy.limitNames.indexOf(decision.limitName)]?.algorithm === "concurrency";
}
