// Combines several decisions into the one that the caller gets. A call has several *parts* if it checks a list of
// requests, or a cost in several units, and each part has a decision of its own.

import { type Decision, isCounted, type Source } from "./decision.ts";

/** Orders allowed parts: the one with the lowest rank is the most restrictive. */
type Rank = (decision: Decision, index: number) => number;

/** The sources of decisions that were made while the store was down, from the most to the least permissive. */
const DEGRADED_SOURCES: readonly Source[] = ["fail-open", "fallback", "fail-closed"];

/**
 * Returns a decision with the numbers of the most restrictive part. There must be at least one part.
 * @param rank default: the remaining units.
 */
export function combineDecisions(
  decisions: readonly Decision[],
  rank: Rank = ({ remaining }) => remaining,
): Decision {
  return withDegraded(pickMostRestrictive(decisions, rank), decisions);
}

/** Like combineDecisions(), but some parts may have no decision, or may have been denied because of overload. */
export function combineListParts(
  decisions: readonly (Decision | undefined)[],
  rank: Rank,
): Decision {
  const known = decisions.filter((decision) => decision !== undefined);
  const isOverloaded = known.some(({ source }) => source === "overload");
  if (!isOverloaded) return withDegraded(pickMostRestrictive(decisions, rank), known);

  // Among equal denials, the first one wins. Let that be the part with the smallest limit, which is more likely the
  // caller's own than one that everybody shares.
  known.sort((a, b) => a.limit - b.limit);
  return combineDecisions(known, (decision) => rank(decision, decisions.indexOf(decision)));
}

/**
 * Returns the denial with the longest wait. If all parts were allowed, returns the one with the lowest rank, with the
 * flags and the longest delay of all. For speed, one loop finds all of that.
 */
function pickMostRestrictive(decisions: readonly (Decision | undefined)[], rank: Rank): Decision {
  let picked = decisions.find(Boolean)!;
  if (decisions.length === 1) return picked;

  let pickedRank = Number.POSITIVE_INFINITY;
  let delayMs = 0;
  let soft = false;
  let nearLimit = false;
  let shadow = false;

  for (let index = 0; index < decisions.length; index += 1) {
    const decision = decisions[index];
    if (decision === undefined) continue;

    // A limit of 0 allows only a request that needs none of its units. It must not be picked then, because clients
    // would pause for its "0 left".
    const isUnneeded = decision.limit === 0 && !decision.soft && !decision.shadow;
    const partRank = Math.max(rank(decision, index), isUnneeded ? Number.MAX_SAFE_INTEGER : 0);

    const isMoreRestrictive = decision.allowed
      ? picked.allowed && partRank < pickedRank
      : picked.allowed || waitOf(decision) > waitOf(picked);
    if (isMoreRestrictive) {
      picked = decision;
      pickedRank = partRank;
    }

    delayMs = Math.max(delayMs, decision.delayMs);
    soft ||= decision.soft;
    nearLimit ||= decision.nearLimit && !isUnneeded;
    shadow ||= decision.shadow;
  }
  return picked.allowed ? { ...picked, delayMs, soft, nearLimit, shadow } : picked;
}

function waitOf({ retryAfterMs }: Decision): number {
  return retryAfterMs ?? Number.POSITIVE_INFINITY;
}

/**
 * If any part was decided while its store was down, the caller must see that, even if the numbers come from a healthy
 * part. So `decision` gets the most permissive degraded source of the parts, unless it is degraded or shed itself.
 */
export function withDegraded(decision: Decision, parts: readonly Decision[]): Decision {
  if (decision.source === "fallback" || !isCounted(decision)) return decision;

  let lowest = DEGRADED_SOURCES.length;
  for (const { source, allowed } of parts) {
    if (source === decision.source) continue;

    // A shadow policy allows even when it fails closed. It must not make a denial by a limit look like an outage.
    const effectiveSource = source === "fail-closed" && allowed ? "fail-open" : source;
    const position = DEGRADED_SOURCES.indexOf(effectiveSource);
    if (position >= 0) lowest = Math.min(lowest, position);
  }

  if (lowest === DEGRADED_SOURCES.length) return decision;
  return { ...decision, source: DEGRADED_SOURCES[lowest]! };
}

/** Returns the index of the request that the denial of a list describes; 0 for a single request. */
export function findDeniedIndex({ parts = [], policy, key }: Decision): number {
  const index = parts.findIndex((part) => part?.policy === policy && part.key === key);
  return Math.max(index, 0);
}
