// Shared by all calls of one limiter: its policies, its telemetry, and the validation of requests.

import type { Decision } from "../decision.ts";
import type { CheckOptions, CheckRequest, Held } from "../limiter.ts";
import { invalid, show } from "../options/problem.ts";
import {
  requestError,
  validateCost,
  validateId,
  validateKey,
  validateRequest,
} from "../policy/request.ts";
import type { Telemetry } from "../ports/telemetry.ts";
import type { Timer } from "../ports/timer.ts";
import {
  entryFor,
  type LimitedTarget,
  type LimiterPolicy,
  type PolicyEntries,
  type Target,
} from "./policy-entries.ts";
import { untilAborted } from "./until-aborted.ts";

export interface CallContext {
  readonly entries: PolicyEntries;
  /**
   * Returns a policy's entry.
   * @throws TidegateError LIMITER_CLOSED, UNKNOWN_POLICY, INVALID_REQUEST
   */
  readonly entryOf: (policy: string | undefined) => LimiterPolicy;
  /** Reports a decision to the telemetry, except for `peek`. Undefined if there is no telemetry. */
  readonly decided: Telemetry["decided"] | undefined;
  readonly alsoCharged?: Telemetry["alsoCharged"] | undefined;
  /** Repeats a `check` for the candidate of its policy, after its answer. */
  readonly checked?: (
    request: CheckRequest,
    answer: Promise<unknown>,
    options?: CheckOptions,
  ) => void;
  readonly timer: Timer;
}

/**
 * Validates a request, and returns the entry of its policy.
 * @throws TidegateError as `entryOf`
 */
export function validateCheck(context: CallContext, request: CheckRequest): LimiterPolicy {
  validateRequest(request);
  const entry = context.entryOf(request.policy);
  validateKey(request.key);
  if (request.cost !== undefined) validateCost(request.cost);
  validateId(request.id);
  return entryFor(entry, request.ownLimits);
}

/**
 * Validates a reference to a permit or reservation, and returns its entry and target.
 * @throws TidegateError as `entryOf`
 */
export function validateHeld(
  context: CallContext,
  held: Held,
): { readonly entry: LimiterPolicy; readonly target: Target } {
  validateRequest(held);
  const entry = context.entryOf(held.policy);
  validateKey(held.key);
  if (held.id === undefined)
    throw requestError("id", "the id of the reservation or permit", held.id);
  validateId(held.id);
  return { entry, target: context.entries.target(entry, held.key) };
}

/** Reports a decision, and returns it. */
export function reported(context: CallContext, decision: Decision, cost = 1): Decision {
  context.decided?.(decision, cost);
  return decision;
}

/** Sets the time to retry, if a cost exceeds the key's limits but later ones can admit it, as when an override ends. */
export function orLater({ laterMs }: Pick<LimitedTarget, "laterMs">, decision: Decision): Decision {
  if (laterMs === undefined || decision.retryAfterMs !== null) return decision;
  return { ...decision, retryAfterMs: laterMs };
}

/** @throws TidegateError INVALID_REQUEST if the policy has a concurrency limit, so that permits must be acquired. */
export function refusePermits({ policy }: LimiterPolicy): void {
  if (!policy.hasPermits) return;
  const wrong = "must have no concurrency limit";
  const remedy = "acquire a permit instead, and release it afterwards";
  throw invalid({ path: ["policy"], wrong, got: show(policy.name), remedy }, "INVALID_REQUEST");
}

/** Runs a call, unless the signal has aborted already. If it aborts later, rejects at once, but the call continues. */
export async function abortable<T>(
  signal: AbortSignal | undefined,
  call: () => Promise<T>,
): Promise<T> {
  signal?.throwIfAborted();
  return untilAborted(call(), signal);
}
