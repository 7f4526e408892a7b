// Combines several decisions into the one that the caller gets. A call has several *parts* if it checks a list of
// requests, or a cost in several units, and each part has a decision of its own.
//
// The caller gets the numbers of the most restrictive part. If a user has 8 requests left and her team 3, the result
// says 3. If the user must wait 2 s and the team 5 s, it is the team's denial.

import type { Decision } from "./decision.ts";
import { withDegraded } from "./degraded-source.ts";

/** Undefined for a part that was not decided, because another one was denied. */
type PartDecisions = readonly (Decision | undefined)[];

/** Orders allowed parts: the one with the lowest rank is the most restrictive. */
type Rank = (decision: Decision, index: number) => number;

/** Whether a later part replaces the picked one, if both are equally restrictive. */
type WinsTie = (later: Decision, picked: Decision) => boolean;

const keepsFirst: WinsTie = () => false;
const hasSmallerLimit: WinsTie = (later, picked) => later.limit < picked.limit;

/**
 * Returns a decision with the numbers of the most restrictive part. There must be at least one part.
 * @param rank default: the remaining units.
 */
export function combineDecisions(
  decisions: readonly Decision[],
  rank: Rank = ({ remaining }) => remaining,
): Decision {
  return withDegraded(pickMostRestrictive(decisions, rank, keepsFirst), decisions);
}

/** Like combineDecisions(), but some parts may have no decision, or may have been denied because of overload. */
export function combineListParts(decisions: PartDecisions, rank: Rank): Decision {
  const known = decisions.filter((decision) => decision !== undefined);

  // Overload denies all parts alike. The smallest limit is then reported, because it is more likely the caller's own
  // than one that everybody shares.
  const isOverloaded = known.some(({ source }) => source === "overload");
  const winsTie = isOverloaded ? hasSmallerLimit : keepsFirst;
  return withDegraded(pickMostRestrictive(decisions, rank, winsTie), known);
}

/**
 * Picks the denial with the longest wait or, if all parts are allowed, the part with the lowest rank. Lists of checks
 * pass here, so for speed the steps below are plain loops.
 */
function pickMostRestrictive(decisions: PartDecisions, rank: Rank, winsTie: WinsTie): Decision {
  if (decisions.length === 1) return decisions[0]!;

  const denial = findLongestDenial(decisions, winsTie);
  return denial ?? withFlagsOfAll(findLowestRank(decisions, rank, winsTie), decisions);
}

function findLongestDenial(decisions: PartDecisions, winsTie: WinsTie): Decision | undefined {
  let picked: Decision | undefined;
  for (const decision of decisions) {
    if (decision === undefined || decision.allowed) continue;

    const isLonger =
      picked === undefined ||
      waitMsOf(decision) > waitMsOf(picked) ||
      (waitMsOf(decision) === waitMsOf(picked) && winsTie(decision, picked));
    if (isLonger) picked = decision;
  }
  return picked;
}

function findLowestRank(decisions: PartDecisions, rank: Rank, winsTie: WinsTie): Decision {
  let picked = decisions.find(Boolean)!;
  let lowest = Number.POSITIVE_INFINITY;
  for (let index = 0; index < decisions.length; index += 1) {
    const decision = decisions[index];
    if (decision === undefined) continue;

    const partRank = Math.max(rank(decision, index), minRankOf(decision));
    if (partRank < lowest || (partRank === lowest && winsTie(decision, picked))) {
      picked = decision;
      lowest = partRank;
    }
  }
  return picked;
}

/** An unused limit of 0 ranks last, so that any other part is picked before it. */
function minRankOf(decision: Decision): number {
  return isUnusedZeroLimit(decision) ? Number.MAX_SAFE_INTEGER : 0;
}

/** Returns an allowed decision with the longest delay of all parts, and with each flag that any of them has. */
function withFlagsOfAll(picked: Decision, decisions: PartDecisions): Decision {
  const merged = { ...picked, delayMs: 0, soft: false, nearLimit: false, shadow: false };
  for (const decision of decisions) {
    if (decision === undefined) continue;

    merged.delayMs = Math.max(merged.delayMs, decision.delayMs);
    merged.soft ||= decision.soft;
    merged.nearLimit ||= decision.nearLimit && !isUnusedZeroLimit(decision);
    merged.shadow ||= decision.shadow;
  }
  return merged;
}

/**
 * Whether an allowed part has a hard limit of 0, and so has needed none of its units: say, a text request in a plan
 * with 0 images. Its numbers should not be reported, because clients would pause for its "0 left".
 */
function isUnusedZeroLimit({ limit, soft, shadow }: Decision): boolean {
  return limit === 0 && !soft && !shadow;
}

/** Infinity if no wait helps. */
function waitMsOf({ retryAfterMs }: Decision): number {
  return retryAfterMs ?? Number.POSITIVE_INFINITY;
}

/** Returns the index of the request that the denial of a list describes; 0 for a single request. */
export function findDeniedIndex({ parts = [], policy, key }: Decision): number {
  const index = parts.findIndex((part) => part?.policy === policy && part.key === key);
  return Math.max(index, 0);
}
