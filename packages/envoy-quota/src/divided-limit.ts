// The rule that divides the limit of one key among Envoys: take, then give. A share grows only into room that the other
// Envoys have confirmed to be free, and that this node has claimed before any other node.

import type { QuotaJob } from "./job-queue.ts";
import type { QuotaLimit } from "./quota-limits.ts";

/** Shares are whole millionths of a limit, so that their sums are exact. */
export const WHOLE = 1_000_000;
/** Envoy reports at this interval, whatever its configuration says. */
export const REPORT_MS = 5_000;
/** An assignment lasts for two reports and a reserve, from the last report. */
export const LIFETIME_MS = 12_000;
/** A share counts for this long after the last report. */
export const COUNTED_MS = LIFETIME_MS + 1_000;

/** This part of a limit is divided equally, so that no share is 0. */
const EQUAL_PART = 0.01;
/** Newcomers may overdraw a limit by this part. Without an assignment, Envoy would allow everything. */
const OVERDRAFT = 0.25;
/** A smaller change waits for the Envoy's next report. */
const LARGE_CHANGE = 0.1;
/** A smaller change is not even sent to make room for a newcomer. */
const SMALL_CHANGE = 0.01;
/** Envoy rounds its tokens down at each change. So a change waits until it would have moved this many. */
const WORTH_TOKENS = 2;

/** The Envoys of one node on one limit, or the sum of several nodes. */
export interface Claim {
  /** The most that the node may have assigned. */
  share: number;
  envoys: number;
  /** Number of Envoys with a known demand, and its sum in requests per second. */
  measured: number;
  demand: number;
  /** Number of newcomers that wait for room. */
  waiting: number;
}

export const emptyClaim = (): Claim => ({
  share: 0,
  envoys: 0,
  measured: 0,
  demand: 0,
  waiting: 0,
});

/** One bucket of one Envoy. */
export interface Member {
  /**
   * "new": waits for its first full share. "returned": has come from a lost stream, and does not grow before its next
   * report. "left": abandoned or disconnected; it wants nothing, but may still use its share.
   */
  state: "new" | "returned" | "settled" | "left";
  /** Requests per second; undefined until a report covers some time. */
  demand: number | undefined;
  /** For "returned": the rate that it was limited to, per second. Infinity if it denied nothing. */
  readonly earlierRate: number;
  /** The last share that was sent; 0 before the first. */
  share: number;
  /** The largest share that may be in force: a smaller one counts only after its acknowledgement. */
  counted: number;
  reportedMs: number;
  changedMs: number;
  /** Whether it gets a message even if its share stays. */
  isDue: boolean;
  /** Returns whether its Envoy may get a message that it has not asked for. */
  mayPush(nowMs: number): boolean;
  /** Sends its share. */
  send(nowMs: number): void;
}

/** Reasons to shrink shares soon: a newcomer waits for room, or all shares together exceed the limit. */
type Need = { readonly isAwaited: boolean; readonly isOverdrawn: boolean };

/** The limit of one key, with its members on this node. */
export class DividedLimit {
  readonly members = new Set<Member>();
  /** The share that this node may assign: the part of its claim that no earlier claim contests. */
  granted = 0;
  /** The last claim that was sent; undefined if it must be sent again. */
  published: Claim | undefined;
  limit: QuotaLimit;
  /** Whether a large change waits. */
  #isPostponed = false;
  readonly #findLimit: () => QuotaLimit;

  constructor(findLimit: () => QuotaLimit) {
    this.#findLimit = findLimit;
    this.limit = findLimit();
  }

  /** Follows a change of the policy. Returns whether assignments or the claim wait to be sent. */
  refresh(): boolean {
    const { capacity, perSecond } = this.limit;
    this.limit = this.#findLimit();
    const isChanged = capacity !== this.limit.capacity || perSecond !== this.limit.perSecond;
    if (isChanged) for (const member of this.members) member.isDue = true;
    return isChanged || this.#isPostponed || this.published === undefined;
  }

  /** Returns this node's claim: its shares, and as much room for their targets as the other nodes leave. */
  claim(others: Claim): Claim {
    const ownClaim = this.#sum();
    let wanted = ownClaim.share;
    for (const [{ counted }, target] of this.#targets(ownClaim, others))
      wanted += Math.max(0, target - counted);
    return { ...ownClaim, share: Math.max(ownClaim.share, Math.min(wanted, WHOLE - others.share)) };
  }

  /** Moves the members towards their targets, within the share `granted`. */
  *assign(others: Claim, granted: number, nowMs: number): QuotaJob {
    const ownClaim = this.#sum();
    const need = {
      isAwaited: ownClaim.waiting + others.waiting > 0,
      isOverdrawn: ownClaim.share + others.share > WHOLE,
    };
    let counted = ownClaim.share;
    this.#isPostponed = false;
    for (const [member, target] of this.#targets(ownClaim, others)) {
      yield;
      const room = member.state === "returned" ? 0 : Math.max(0, granted - counted);
      let share = Math.min(target, member.counted + room);
      if (member.share === 0)
        share = Math.max(share, this.#firstShare(member, target, counted + others.share));
      else if (!this.#shouldChange(member, share, need, nowMs)) share = member.share;
      if (member.state === "new" && share >= (1 - LARGE_CHANGE) * target) member.state = "settled";
      if (share === member.share && !member.isDue) continue;
      if (share !== member.share) member.changedMs = nowMs;
      counted += Math.max(0, share - member.counted);
      member.counted = Math.max(member.counted, share);
      member.share = share;
      member.send(nowMs);
    }
  }

  #sum(): Claim {
    const sum = emptyClaim();
    for (const { state, counted, demand } of this.members) {
      sum.share += counted;
      if (state === "left") continue;
      sum.envoys += 1;
      if (state === "new") sum.waiting += 1;
      if (demand !== undefined) sum.measured += 1;
      sum.demand += demand ?? 0;
    }
    return sum;
  }

  /**
   * A target is a member's demand, scaled down if all demands exceed the rate, plus an equal part of the rest. An
   * unknown demand counts as the average.
   */
  #targets(ownClaim: Claim, others: Claim): [Member, number][] {
    const envoys = ownClaim.envoys + others.envoys;
    const average =
      (ownClaim.demand + others.demand) / Math.max(1, ownClaim.measured + others.measured);
    const scale = Math.max((average * envoys) / (1 - EQUAL_PART), this.limit.perSecond) || 1;
    const present = [...this.members].filter(({ state }) => state !== "left");
    return present.map((member) => {
      const part = 1 / envoys + ((member.demand ?? average) - average) / scale;
      return [member, Math.max(1, Math.floor(WHOLE * part))];
    });
  }

  /** Returns the share that a member gets without room. One that returns already has its share from the lost stream. */
  #firstShare({ state, earlierRate }: Member, target: number, counted: number): number {
    const overdraft = Math.min(OVERDRAFT * target, (1 + OVERDRAFT) * WHOLE - counted);
    const earlier = state === "returned" ? (WHOLE * earlierRate) / this.limit.perSecond || 0 : 0;
    return Math.max(1, Math.floor(Math.min(target, Math.max(overdraft, earlier))));
  }

  #shouldChange(member: Member, share: number, need: Need, nowMs: number): boolean {
    const difference = Math.abs(share - member.share);
    const isLarge = difference > LARGE_CHANGE * member.share;
    if (member.state === "new") return isLarge;
    if (need.isAwaited && share < member.share) return difference > SMALL_CHANGE * member.share;
    const tokens =
      (this.limit.perSecond * (difference / WHOLE) * (nowMs - member.changedMs)) / 1_000;
    const isWorth = tokens >= WORTH_TOKENS || (need.isOverdrawn && isLarge);
    const isNow = isWorth && (member.isDue || (isLarge && member.mayPush(nowMs)));
    if (isLarge && !isNow) this.#isPostponed = true;
    return isNow;
  }
}
