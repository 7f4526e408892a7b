// Describes the limits of one key for `explain`: how they are written, and what state they are in.

import {
  type CheckRequest,
  isCounted,
  type KeyStatus,
  type Limit,
  type OverrideOptions,
} from "tidegate";
import { describeLimit, hasTrait, writtenLimits } from "tidegate/internal/options";
import type { Outlook } from "../resources.ts";
import type { ServiceNode } from "../service-node.ts";

export type PolicyRequest = CheckRequest & { readonly policy: string };

/** A limit as the limiter applies it to the key. */
export interface AppliedLimit {
  readonly name: string;
  readonly unit?: string | undefined;
  readonly windowMs?: number;
  /** The same limit as it is written in the configuration. */
  readonly definition: Limit;
}

interface KeyLimits {
  /** The limits of the policy, the plan or the request, as they are written. */
  readonly withoutOverride: Limit[];
  /** The same, after the key's override has replaced or added some. */
  readonly withOverride: Limit[];
  /** One for each of `withOverride`, in the same order. */
  readonly applied: AppliedLimit[];
}

/** @param request has the plan of the key's decision, which may come from the override. */
export function readLimits(
  { limiter, control }: ServiceNode,
  { policy, key, plan, limits: requestLimits }: PolicyRequest,
  override: OverrideOptions | undefined,
): KeyLimits {
  const { definition } = control.policies.byName.get(policy)!;
  const choice = plan === undefined ? { limits: requestLimits } : { plan };
  const withOverride = writtenLimits(policy, definition, choice, override);

  // The limiter finds the override by itself. If that has a plan, it replaces the choice of the request.
  const requestChoice = override?.plan === undefined ? { plan, limits: requestLimits } : {};
  const described = limiter.describe(policy, key, requestChoice).limits;

  // Both lists have the same order. An entry without a written limit is left out.
  const applied = described.flatMap((limit, index) => {
    const written = withOverride[index];
    return written === undefined ? [] : { ...limit, definition: written };
  });
  return { withoutOverride: writtenLimits(policy, definition, choice), withOverride, applied };
}

/** Returns the decision with the state of each limit, if the decision has the numbers of all, in the same order. */
export function buildOutlook(decision: KeyStatus, appliedLimits: readonly AppliedLimit[]): Outlook {
  const { allowed, limitName, retryAfterMs } = decision;
  const isComplete = isCounted(decision) && decision.limits.length === appliedLimits.length;
  if (!isComplete) return { allowed, limitName, retryAfterMs, limits: [] };

  const firstUnit = decision.limits.find(({ unit }) => unit)?.unit;
  const states = decision.limits.map((state, index) => {
    const { definition, windowMs } = appliedLimits[index]!;
    // The window is shown only for limits of the first unit. Those with permits allow no fixed number in a window.
    const showsWindow = state.unit === firstUnit && !hasTrait([definition], "holdsPermits");
    return {
      ...state,
      summary: describeLimit(definition),
      windowMs: showsWindow ? windowMs : undefined,
    };
  });
  return { allowed, limitName, retryAfterMs, limits: states };
}
