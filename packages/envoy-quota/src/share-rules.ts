// Three independent rules for the shares of a limit: which share each Envoy should have, what it gets at first if there
// is no room, and whether a new share is worth a message. They change nothing; DividedLimit applies them.
//
// A member is one token bucket of one Envoy, and a newcomer is a member that still waits for its first full share.
// Envoy reports every few seconds, and each report is answered with an assignment. Any other message is an extra one.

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
  const overdraftLeft = (1 + OVERDRAFT) * WHOLE - reservedOnAllNodes;
  const fromOverdraft = Math.min(OVERDRAFT * target, overdraftLeft);
  const earlierShare = state === "returned" ? toShare(rateOnLostStream, perSecond) : 0;
  const available = Math.max(fromOverdraft, earlierShare);

  // A share never exceeds the target, and is never 0.
  return Math.max(1, Math.floor(Math.min(target, available)));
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
/** A newcomer is sent only large changes. With this fraction of its target, none is left, so it stops waiting. */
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

  const movesTokens = countMovedTokens(member, difference, round) >= MIN_MOVED_TOKENS;
  if (isLarge) return judgeLargeChange(member, round, { movesTokens });

  // A small change is not worth an extra message. It only goes along with an assignment that Envoy needs anyway.
  return movesTokens && member.needsAssignment ? "send" : "skip";
}

/** A large change is never skipped, but it may have to wait. */
function judgeLargeChange(
  member: Member,
  round: Round,
  { movesTokens }: { movesTokens: boolean },
): Verdict {
  // Losing a token to Envoy's rounding is acceptable only if the limit is overdrawn.
  const isDue = movesTokens || round.isOverdrawn;
  if (!isDue) return "postpone";

  const maySend = member.needsAssignment || member.mayPush(round.nowMs);
  return maySend ? "send" : "postpone";
}

/** Returns the tokens that a difference in its share would have given or taken since the member's last change. */
function countMovedTokens(member: Member, difference: number, { perSecond, nowMs }: Round): number {
  return (perSecond * (difference / WHOLE) * (nowMs - member.shareChangedMs)) / 1_000;
}

/** Whether a newcomer has enough to stop waiting for room. */
export function isNearTarget(share: number, target: number): boolean {
  return share >= NEAR_TARGET * target;
}
