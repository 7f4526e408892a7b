// Describes the limits of one key for `explain`: how they are written, what state they are in, and which grants raise
// them.

import {
  type CheckRequest,
  isCounted,
  type KeyStatus,
  type Limit,
  type OverrideOptions,
} from "tidegate";
import { countedKey, describeLimit, hasTrait, writtenLimits } from "tidegate/internal/options";
import { contextOf, findRaised } from "tidegate/internal/service";
import { showChange } from "../changes/past-changes.ts";
import type { Explanation, Outlook } from "../resources.ts";
import type { ServiceNode } from "../service-node.ts";

export type PolicyRequest = CheckRequest & { readonly policy: string };

/** A limit as the limiter applies it to the key, with the way in which it is written. */
interface AppliedLimit {
  readonly definition: Limit;
  readonly windowMs?: number;
}

/** Returns the limits of a key as they are written, without and with its override, and as the limiter applies them. */
export function readLimits(
  { limiter, control }: ServiceNode,
  { policy, key, plan, limits: requestLimits }: PolicyRequest,
  override: OverrideOptions | undefined,
) {
  const { definition } = control.policies.byName.get(policy)!;
  const choice = plan === undefined ? { limits: requestLimits } : { plan };
  const definitions = writtenLimits(policy, definition, choice, override);

  // The plan of an override replaces the choice of the request.
  const effectiveChoice = override?.plan === undefined ? { plan, limits: requestLimits } : {};
  const described = limiter.describe(policy, key, effectiveChoice);

  // Both lists have the same order. An entry without a written limit is left out.
  const appliedLimits = described.limits
    .slice(0, definitions.length)
    .map((limit, index) => ({ ...limit, definition: definitions[index]! }));
  return { baseLimits: writtenLimits(policy, definition, choice), definitions, appliedLimits };
}

/** Returns the decision with the state of each limit, if the decision has the numbers of all, in the same order. */
export function buildOutlook(decision: KeyStatus, appliedLimits: readonly AppliedLimit[]): Outlook {
  const { allowed, limitName, retryAfterMs } = decision;
  const isComplete = isCounted(decision) && decision.limits.length === appliedLimits.length;
  if (!isComplete) return { allowed, limitName, retryAfterMs, limits: [] };

  const firstUnit = decision.limits.find(({ unit }) => unit)?.unit;
  const states = decision.limits.map((state, index) => {
    const { definition, windowMs } = appliedLimits[index]!;
    // Limits with permits allow no fixed number of units in a window.
    const showsWindow = state.unit === firstUnit && !hasTrait([definition], "holdsPermits");
    return {
      ...state,
      summary: describeLimit(definition),
      windowMs: showsWindow ? windowMs : undefined,
    };
  });
  return { allowed, limitName, retryAfterMs, limits: states };
}

/** A grant gives a key extra units in a calendar window. Returns the changes that made the grants in force. */
export function listGrants(
  { limiter, control }: ServiceNode,
  request: PolicyRequest,
): Explanation["grants"] {
  const { policy, key } = request;
  const { entries } = contextOf(limiter);
  const { log } = control.changes;
  const nowUs = entries.clock.now();
  const { limits, fixed } = entries.target(entries.find(policy), request);

  const grants = [...entries.grants.of(policy, key)].flatMap(([grantId, grant]) => {
    const change = log.inForce(
      { kind: "grant", policy, key: countedKey(key), grantId },
      nowUs / 1_000,
    );
    if (change === undefined) return [];

    const raisesNothing = !fixed && findRaised(limits, grant, nowUs) < 0;
    const caveat = raisesNothing
      ? ", but it raises none of the key's limits in their present period"
      : "";
    return { ...showChange(log, change), summary: change.summary + caveat };
  });
  return grants.length > 0 ? grants : undefined;
}
