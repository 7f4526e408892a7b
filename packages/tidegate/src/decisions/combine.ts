// Combines the decisions of several parts into one.

import { type Decision, isCounted, type Source } from "./decision.ts";

/** If all parts are allowed, the one with the lowest rank is the most restrictive. */
type Rank = (decision: Decision, index: number) => number;

/** Like combineKnown(). If one part is degraded, the whole is. @param rank default: the remaining units. */
export function combineDecisions(
  decisions: readonly Decision[],
  rank: Rank = ({ remaining }) => remaining,
): Decision {
  return withDegraded(combineKnown(decisions, rank), decisions);
}

/** Like combineDecisions(). A part may also have been shed, or have no decision. */
export function combineShared(decisions: readonly (Decision | undefined)[], rank: Rank): Decision {
  const known = decisions.filter((decision) => decision !== undefined);
  if (!known.some(({ source }) => source === "overload"))
    return withDegraded(combineKnown(decisions, rank), known);
  // The smallest limit names an overload: more likely that of the caller than a limit for everybody.
  known.sort((a, b) => a.limit - b.limit);
  return combineDecisions(known, (decision) => rank(decision, decisions.indexOf(decision)));
}

/**
 * Combines the decisions of parts that were decided as one. At least one part must have a decision. The numbers come
 * from the most restrictive part. If all parts were allowed, the flags and the delay cover all of them.
 */
function combineKnown(decisions: readonly (Decision | undefined)[], rank: Rank): Decision {
  let bound = decisions.find(Boolean)!;
  if (decisions.length === 1) return bound;
  let min = Number.POSITIVE_INFINITY;
  let delayMs = 0;
  let soft = false;
  let nearLimit = false;
  let shadow = false;
  for (let index = 0; index < decisions.length; index += 1) {
    const decision = decisions[index];
    if (decision === undefined) continue;
    // A limit of 0 does not restrict a request that needs none of its units. Clients would pause for its "0 left".
    const isUnneeded = decision.limit === 0 && !decision.soft && !decision.shadow;
    const ownRank = Math.max(rank(decision, index), isUnneeded ? Number.MAX_SAFE_INTEGER : 0);
    const isBound = decision.allowed
      ? bound.allowed && ownRank < min
      : bound.allowed || waitOf(decision) > waitOf(bound);
    if (isBound) {
      bound = decision;
      min = ownRank;
    }
    delayMs = Math.max(delayMs, decision.delayMs);
    soft ||= decision.soft;
    nearLimit ||= decision.nearLimit && !isUnneeded;
    shadow ||= decision.shadow;
  }
  return bound.allowed ? { ...bound, delayMs, soft, nearLimit, shadow } : bound;
}

/** The sources of decisions that the store did not make, the least limited first. */
const DEGRADED: readonly Source[] = ["fail-open", "fallback", "fail-closed"];

/** Gives a decision the degraded source of the other parts of its request, if they have one. */
export function withDegraded(decision: Decision, parts: readonly Decision[]): Decision {
  if (decision.source === "fallback" || !isCounted(decision)) return decision;
  let min = DEGRADED.length;
  for (const { source, allowed } of parts) {
    if (source === decision.source) continue;
    // A shadow policy must not turn a denial by a limit into one for an outage.
    const rank = DEGRADED.indexOf(source === "fail-closed" && allowed ? "fail-open" : source);
    if (rank >= 0) min = Math.min(min, rank);
  }
  return min === DEGRADED.length ? decision : { ...decision, source: DEGRADED[min]! };
}

function waitOf({ retryAfterMs }: Decision): number {
  return retryAfterMs ?? Number.POSITIVE_INFINITY;
}

/** Returns the index of the request that a denial describes. */
export function findDeniedIndex({ parts = [], policy, key }: Decision): number {
  return Math.max(
    parts.findIndex((part) => part?.policy === policy && part.key === key),
    0,
  );
}
