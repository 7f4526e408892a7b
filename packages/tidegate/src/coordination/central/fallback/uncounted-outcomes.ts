// Builds the outcome of a take that this node decides without a store. A take charges several parts or none, and its
// outcome has a decision for each part.

import { combineDecisions } from "../../../decisions/combine.ts";
import type { Decision } from "../../../decisions/decision.ts";
import { createFailClosed } from "../../../decisions/store-failure.ts";
import type { Outcome, Part } from "../../../ports/store.ts";

/** The time to retry after a denial that no limit has caused, unless a better one is known. */
export const DEFAULT_RETRY_MS = 1_000;

/**
 * No store has counted the parts, so they have no receipts with which units could be given back.
 * @param decisions by part. It is undefined for a part that was not decided, because another part is denied.
 */
export function uncountedOutcome(decisions: Outcome["decisions"], now: number): Outcome {
  const decision = combineDecisions(decisions.filter((ofPart) => ofPart !== undefined));
  const receipts = decisions.map(() => undefined);
  return { decision, decisions, done: decision.allowed, receipts, at: now };
}

/** Denies parts that got no turn at an overloaded store, whatever their policies' `onStoreFailure` is. */
export function shedOutcome(parts: readonly Part[], now: number): Outcome {
  const decisions = parts.map(({ policy, key, cost }): Decision => {
    const denial = createFailClosed(policy, key, cost, now, DEFAULT_RETRY_MS);
    return { ...denial, source: "overload" };
  });
  return uncountedOutcome(decisions, now);
}
