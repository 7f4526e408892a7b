// Three independent rules for the shares of a limit: which share each Envoy should have, what it gets at first if there
// is no room, and whether a new share is worth a message. They change nothing; DividedLimit applies them.

import { type Claim, type Member, WHOLE } from "./shares.ts";

// The target

/** This fraction of a limit is divided equally, so that no share is 0. */
const EQUAL_FRACTION = 0.01;

/**
 * Returns a function for the share that a member should have: its demand, scaled down if all demands exceed the rate,
 * plus an equal split of the rest. An unknown demand counts as the average. With a rate of 100 per second, demands of
 * 10 and 30 leave 60 to split, so they get 40 % and 60 %.
 */
export function createTargetRule(
  local: Claim,
  others: Claim,
  perSecond: number,
): (member: Member) => number {
  const envoys = local.envoys + others.envoys;
  const averageDemand =
    (local.demand + others.demand) / Math.max(1, local.measured + others.measured);
  const totalDemand = averageDemand * envoys;
  // The rate that the whole limit stands for. For a blocked key without demand, any number but 0 will do.
  const wholeRate = Math.max(totalDemand / (1 - EQUAL_FRACTION), perSecond) || 1;

  return ({ demand = averageDemand }) => {
    const fraction = 1 / envoys + (demand - averageDemand) / wholeRate;
    return Math.max(1, Math.floor(WHOLE * fraction));
  };
}

// The first share

/** Newcomers may overdraw a limit by this fraction. Without an assignment, Envoy would allow everything. */
const OVERDRAFT = 0.25;

/**
 * Returns the share that a member gets even without room: a part of its target, while the overdraft lasts. A member
 * that has returned from a lost stream may keep the share that it had there.
 * @param usedByAll the sum of the shares on all nodes.
 */
export function firstShare(
  { state, earlierRate }: Member,
  { target, usedByAll, perSecond }: { target: number; usedByAll: number; perSecond: number },
): number {
  const overdraft = Math.min(OVERDRAFT * target, (1 + OVERDRAFT) * WHOLE - usedByAll);
  // The quotient is NaN if both rates are 0, or both are infinite.
  const earlierShare = state === "returned" ? (WHOLE * earlierRate) / perSecond || 0 : 0;
  return Math.max(1, Math.floor(Math.min(target, Math.max(overdraft, earlierShare))));
}

// Later changes

/** A change by less than this fraction of the share waits for the Envoy's next report. */
const LARGE_CHANGE = 0.1;
/** A change by less than this fraction is not even sent to make room for a newcomer. */
const SMALL_CHANGE = 0.01;
/** Envoy rounds its tokens down at each change. So a change waits until it would have moved this many. */
const MIN_MOVED_TOKENS = 2;

/** The state of a limit at the start of a round of assignments. */
export interface Round {
  readonly nowMs: number;
  /** The rate of the whole limit. */
  readonly perSecond: number;
  readonly hasWaitingNewcomer: boolean;
  /** All shares together exceed the limit. */
  readonly isOverdrawn: boolean;
}

/** A postponed change is soon tried again. A skipped one waits for another reason to assign. */
type Verdict = "send" | "postpone" | "skip";

/** Decides whether to replace the share of a member by `share`. */
export function judgeChange(member: Member, share: number, round: Round): Verdict {
  const difference = Math.abs(share - member.share);
  const isLarge = difference > LARGE_CHANGE * member.share;
  if (member.state === "new") return isLarge ? "send" : "skip";

  const makesRoom = round.hasWaitingNewcomer && share < member.share;
  if (makesRoom) return difference > SMALL_CHANGE * member.share ? "send" : "skip";

  const unchangedMs = round.nowMs - member.changedMs;
  const movedTokens = (round.perSecond * (difference / WHOLE) * unchangedMs) / 1_000;
  const isWorthwhile = movedTokens >= MIN_MOVED_TOKENS || (round.isOverdrawn && isLarge);
  const maySend = member.isDue || (isLarge && member.mayPush(round.nowMs));
  if (isWorthwhile && maySend) return "send";
  return isLarge ? "postpone" : "skip";
}

/** Whether a newcomer has enough to stop waiting for room. */
export function isNearTarget(share: number, target: number): boolean {
  return share >= (1 - LARGE_CHANGE) * target;
}
