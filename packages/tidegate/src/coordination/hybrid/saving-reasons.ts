// Explains to the operator why the coordination "hybrid" saves the shared store little or no work under a policy. It
// saves work through *credit*: the units that a node may allow a key without asking the store. A *long* limit is one
// that needs over a minute to refill.
//
// Each explanation continues the sentence 'Policy api is "hybrid", but saves'.

import { startsOnRequest } from "../../algorithms/fixed-window/arithmetic.ts";
import { MINUTE_US } from "../../platform/time-units.ts";
import { isExactWindow, needsEveryUnit, type Policy } from "../../policy/policy.ts";
import { type CreditTerms, USEFUL_CREDIT } from "./credit-terms.ts";

/** A sample lasts this long, so that a burst or the first minutes of a new node cause no warning. */
export const MIN_SAMPLE_US = 30 * MINUTE_US;
/** A saving below this share is reported. */
export const MIN_SAVING = 0.25;

/**
 * The allowed requests of a policy that could have got credit. Denials are left out, because "central" caches them
 * too, and a flood must not cause a warning.
 */
export interface Sample {
  readonly startedAt: number;
  requests: number;
  /** The requests that the store decided, plus the payments for the others. */
  storeUpdates: number;
  /** The requests that the store decided because debts had filled `maxBytes`. */
  withoutAccount: number;
}

const NEEDS_POLICY = "It is an option of a policy, which limitRequests() does not take.";

/** From 0 to 1. If 100 requests have cost the store 40 updates, the saving is 0.6. */
export function savingOf({ storeUpdates, requests }: Sample): number {
  return Math.max(1 - storeUpdates / requests, 0);
}

/** The limits may be those of one plan or override, so the reason names them. */
export function explainNoCredit(policy: Policy, { isLong, nodes }: CreditTerms): string {
  const { limits, thresholds, maxOvershoot, maxCost } = policy;
  if (thresholds !== undefined) {
    return "nothing under a limit with thresholds, because the store must count each request.";
  }

  const exactLimit = limits.find(needsEveryUnit);
  if (exactLimit !== undefined) {
    const kind = describeKind(exactLimit);
    return `nothing under a ${kind} limit of ${exactLimit.limit}, because the store must count each request.`;
  }

  // Under a long limit, such as a daily one, even `minCredit` must be earned by uptime. Here a node would earn less
  // than one unit in a window, so that setting is no remedy.
  const remedy = isLong
    ? ""
    : ` Set minCredit to ${USEFUL_CREDIT} if each node may add that many. ${NEEDS_POLICY}`;
  if (policy.minCredit === 0 && limits.some(isExactWindow))
    return `nothing under a sliding window of up to 20, which is counted exactly.${remedy}`;

  return (
    `nothing under a limit of ${maxCost}: a node's credit is maxOvershoot × limit ÷ nodes, and ${maxOvershoot} × ` +
    `${maxCost} ÷ ${nodes} is less than one unit.${remedy}`
  );
}

function describeKind(limit: Policy["limits"][number]): string {
  if (limit.soft) return "soft";
  return startsOnRequest(limit) ? "first-request" : limit.algorithm;
}

export function explainLowSaving(sample: Sample, ageUs: number, terms: CreditTerms): string {
  const percent = Math.floor(100 * savingOf(sample));
  const minutes = toMinutes(ageUs);
  const measured = `only ${percent} % of the store's work for the requests that it allowed in ${minutes} minutes.`;
  return `${measured} ${findLikelyCause(sample, terms)}`;
}

function findLikelyCause(sample: Sample, { isLong, maxCredit, warmUpUs }: CreditTerms): string {
  if (sample.withoutAccount > sample.storeUpdates / 2) {
    return "Debts have filled the memory, so new keys get no credit. Raise maxBytes, or maxMemory in the service.";
  }

  if (isLong) {
    const baseCredit = Math.min(maxCredit, USEFUL_CREDIT);
    const rule = `Under this long limit, a node allows a key a cost of at most ${baseCredit} without asking`;
    // A warm-up that is short beside the sample cannot explain the low saving.
    const isWarmUpShort = warmUpUs < MIN_SAVING * MIN_SAMPLE_US;
    if (isWarmUpShort) return `${rule}.`;
    return `${rule}, and a new node needs ${toMinutes(warmUpUs)} minutes of uptime to earn that.`;
  }

  return (
    `A key has a credit of ${maxCredit} on each node. Raise minCredit to the cost of ${USEFUL_CREDIT} requests, or ` +
    `of all that a key sends in one round trip, if each node may add that much. ${NEEDS_POLICY}`
  );
}

function toMinutes(durationUs: number): number {
  return Math.round(durationUs / MINUTE_US);
}
