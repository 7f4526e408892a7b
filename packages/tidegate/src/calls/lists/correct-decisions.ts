// Corrects the decisions of a call after its rollback (undo-groups.ts). A part is one counter of the call, and a group
// is the parts in one store or Redis Cluster slot.
//
// Suppose that the user's group has allowed a request with 4 units left, and the organisation's has denied it. After
// the refund, the user has 5 again. That decision is stale, so we drop it, and the caller sees only the denial.

import { type Decision, isCounted, withCrossed } from "../../decisions/decision.ts";
import type { Crossing } from "../../policy/crossings.ts";
import { denies } from "../../ports/parts.ts";
import type { CallPart, Group } from "../../ports/store.ts";
import type { AnsweredGroup } from "./groups.ts";

/** The thresholds that a part has crossed, and that are still reached after its refund. */
export interface StandingCrossings {
  readonly part: CallPart;
  readonly crossed: readonly Crossing[];
}

/** Returns the decisions that are still true, by part. Thresholds, such as 80% of a quota, are reported with them. */
export function correctDecisions(
  allParts: Group,
  groups: readonly AnsweredGroup[],
  standing: readonly StandingCrossings[],
): Map<CallPart, Decision> {
  const standingByPart = new Map(standing.map(({ part, crossed }) => [part, crossed]));
  const allStanding = allParts.flatMap(
    (part) => standingByPart.get(part) ?? part.decision?.crossed ?? [],
  );

  // Thresholds that stay crossed must still be reported, once: the first denial gets them all.
  const stale = findStaleParts(groups);
  const current = allParts.filter((part) => !stale.has(part));
  const firstDenied = current.find(denies);

  const corrected = new Map<CallPart, Decision>();
  for (const part of current) {
    if (part.decision === undefined) continue;
    corrected.set(part, withCrossed(part.decision, part === firstDenied ? allStanding : []));
  }
  return corrected;
}

/** Only the groups that denied still have true numbers. A degraded decision stays too, because it shows an outage. */
function findStaleParts(groups: readonly AnsweredGroup[]): Set<CallPart> {
  const upToDate = new Set(findDecidingGroups(groups));
  const others = groups.filter((group) => !upToDate.has(group)).flatMap(({ parts }) => parts);
  return new Set(others.filter(({ decision }) => !isDegraded(decision)));
}

/** Returns the groups that are the reason for the denial. A replayed denial counts only if there is no new one. */
function findDecidingGroups(groups: readonly AnsweredGroup[]): AnsweredGroup[] {
  const denying = groups.filter(({ parts }) => parts.some(denies));
  const newlyDenying = denying.filter((group) => !replaysRollback(group));
  return newlyDenying.length > 0 ? newlyDenying : denying;
}

/**
 * Whether a group that denies only repeats the denial which an earlier rollback has recorded under the call's id. A
 * store that really decides returns an entry in `receipts` for each part, even if that is undefined.
 */
function replaysRollback({ outcome }: AnsweredGroup): boolean {
  return outcome.receipts.length === 0;
}

/** Whether the decision was made without the store, as during an outage. */
function isDegraded(decision: Decision | undefined): boolean {
  return decision !== undefined && (decision.source === "fallback" || !isCounted(decision));
}
