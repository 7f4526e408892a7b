// Three independent rules for the shares of a limit: which share each Envoy should have, what it gets at first if there
// is no room, and whether a new share is worth a message. They change nothing; DividedLimit applies them.

import { type Claim, type Member, WHOLE } from "./shares.ts";

// The target

/** This fraction of a limit is divided equally, so that no share is 0. */
const EQUAL_FRACTION = 0.01;

/**
 * Returns a function for the share that a member should have: an equal share, adjusted by how far its demand is from
 * the average. With a rate of 100 per second, demands of 10 and 30 are 10 below and above the average, so they get 40 %
 * and 60 %. An unknown demand counts as the average.
 */
export function createTargetRule(
  local: Claim,
  others: Claim,
  perSecond: number,
): (member: Member) => number {
  const envoys = local.envoys + others.envoys;
  const averageDemand =
    (local.demand + others.demand) / Math.max(1, local.measuredEnvoys + others.measuredEnvoys);
  const totalDemand = averageDemand * envoys;
  // If the demands exceed the rate, the limit stands for their total instead, which scales them all down.
  const wholeRate = Math.max(totalDemand / (1 - EQUAL_FRACTION), perSecond);

  return ({ demand = averageDemand }) => {
    // The rate is 0 only for a blocked key without any demand.
    const adjustment = wholeRate > 0 ? (demand - averageDemand) / wholeRate : 0;
    return Math.max(1, Math.floor(WHOLE * (1 / envoys + adjustment)));
  };
}

// The first share

/** Newcomers may overdraw a limit by this fraction. Without an assignment, Envoy would allow everything. */
const OVERDRAFT = 0.25;

interface FirstShareContext {
  readonly target: number;
  /** The sum of the shares that Envoys may be using. */
  readonly reservedOnAllNodes: number;
  /** The rate of the whole limit. */
  readonly perSecond: number;
}

/**
 * Returns the share that a member gets even without room: a part of its target, while the overdraft lasts. A member
 * that has returned from a lost stream may keep the share that it had there.
 */
export function firstShare(
  { state, rateOnLostStream }: Member,
  { target, reservedOnAllNodes, perSecond }: FirstShareContext,
): number {
  const overdraft = Math.min(OVERDRAFT * target, (1 + OVERDRAFT) * WHOLE - reservedOnAllNodes);
  const earlierShare = state === "returned" ? toShare(rateOnLostStream, perSecond) : 0;
  return Math.max(1, Math.floor(Math.min(target, Math.max(overdraft, earlierShare))));
}

function toShare(rate: number, wholeRate: number): number {
  const share = (WHOLE * rate) / wholeRate;
  // The quotient is NaN if both rates are 0, or both are infinite.
  return Number.isNaN(share) ? 0 : share;
}

// Later changes

/** A change by less than this fraction of the share waits for the Envoy's next report. */
const LARGE_CHANGE = 0.1;
/** A change by less than this fraction is not even sent to make room for a newcomer. */
const SMALL_CHANGE = 0.01;
/** From this fraction of its target on, a newcomer could get only small changes, which are not sent to it. */
const NEAR_TARGET = 1 - LARGE_CHANGE;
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

  // Newcomers must not wait long. So their own changes, and those that make room for them, are never postponed.
  if (member.state === "new") return isLarge ? "send" : "skip";
  if (round.hasWaitingNewcomer && share < member.share) {
    return difference > SMALL_CHANGE * member.share ? "send" : "skip";
  }

  // A small change only goes along with an assignment that Envoy needs anyway.
  const movesTokens = countMovedTokens(member, difference, round) >= MIN_MOVED_TOKENS;
  if (!isLarge) return movesTokens && member.needsAssignment ? "send" : "skip";

  // A large change may get a message of its own. If the limit is overdrawn, it does not wait for tokens.
  if (!movesTokens && !round.isOverdrawn) return "postpone";
  return member.needsAssignment || member.mayPush(round.nowMs) ? "send" : "postpone";
}

/** Returns the tokens that a difference in its share would have given or taken since the member's last change. */
function countMovedTokens(member: Member, difference: number, { perSecond, nowMs }: Round): number {
  return (perSecond * (difference / WHOLE) * (nowMs - member.shareChangedMs)) / 1_000;
}

/** Whether a newcomer has enough to stop waiting for room. */
export function isNearTarget(share: number, target: number): boolean {
  return share >= NEAR_TARGET * target;
}
