// Divides the limit of one key among the buckets of many Envoys. Each bucket has a target share, by its demand. Shares
// shrink first and grow afterwards: a share grows only into room that other Envoys have acknowledged to be free, and
// that this node has claimed before any other node. So the shares stay within the limit, except for newcomers.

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

/** This fraction of a limit is divided equally, so that no share is 0. */
const EQUAL_FRACTION = 0.01;
/** Newcomers may overdraw a limit by this fraction. Without an assignment, Envoy would allow everything. */
const OVERDRAFT = 0.25;
/** A smaller change waits for the Envoy's next report. */
const LARGE_CHANGE = 0.1;
/** A smaller change is not even sent to make room for a newcomer. */
const SMALL_CHANGE = 0.01;
/** Envoy rounds its tokens down at each change. So a change waits until it would have moved this many. */
const MIN_MOVED_TOKENS = 2;

/** A node's statement to the others about one limit, or the sum of several such statements. */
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
  /** When its share last changed. */
  changedMs: number;
  /** Whether it gets a message even if its share stays: after a report, or a change of the limit. */
  isDue: boolean;
  /** Returns whether its Envoy may get a message that it has not asked for. */
  mayPush(nowMs: number): boolean;
  /** Sends its share. */
  send(nowMs: number): void;
}

/** Reasons to shrink shares soon. */
interface Pressure {
  readonly hasWaitingNewcomer: boolean;
  /** All shares together exceed the limit. */
  readonly isOverdrawn: boolean;
}

/** The limit of one key, with its members on this node. */
export class DividedLimit {
  readonly id: string;
  readonly members = new Set<Member>();
  /** The whole limit. */
  quota: QuotaLimit;
  /** The share that this node may assign: as much of its claim as no earlier claim contests. */
  granted = 0;
  /** The last claim that was sent; undefined if it must be sent again. */
  published: Claim | undefined;
  #hasPostponedChange = false;
  readonly #findQuota: () => QuotaLimit;

  constructor(id: string, findQuota: () => QuotaLimit) {
    this.id = id;
    this.#findQuota = findQuota;
    this.quota = findQuota();
  }

  /** Follows a change of the policy. Returns whether assignments or the claim wait to be sent. */
  refresh(): boolean {
    const before = this.quota;
    this.quota = this.#findQuota();
    const isChanged =
      before.capacity !== this.quota.capacity || before.perSecond !== this.quota.perSecond;
    if (isChanged) {
      for (const member of this.members) member.isDue = true;
    }
    return isChanged || this.#hasPostponedChange || this.published === undefined;
  }

  /** Returns this node's claim: its shares, and as much room for their targets as the other nodes leave. */
  claim(others: Claim): Claim {
    const local = this.#sumMembers();
    let wanted = local.share;
    for (const { member, target } of this.#computeTargets(local, others)) {
      wanted += Math.max(0, target - member.counted);
    }
    const available = WHOLE - others.share;
    return { ...local, share: Math.max(local.share, Math.min(wanted, available)) };
  }

  /** Moves the members towards their targets, within the share `granted`. */
  *assign(others: Claim, granted: number, nowMs: number): QuotaJob {
    const local = this.#sumMembers();
    const pressure = {
      hasWaitingNewcomer: local.waiting + others.waiting > 0,
      isOverdrawn: local.share + others.share > WHOLE,
    };
    let assigned = local.share;
    this.#hasPostponedChange = false;

    for (const { member, target } of this.#computeTargets(local, others)) {
      yield;
      const room = member.state === "returned" ? 0 : Math.max(0, granted - assigned);
      let share = Math.min(target, member.counted + room);
      if (member.share === 0) {
        share = Math.max(share, this.#firstShare(member, target, assigned + others.share));
      } else {
        const verdict = this.#judgeChange(member, share, pressure, nowMs);
        if (verdict === "postpone") this.#hasPostponedChange = true;
        if (verdict !== "send") share = member.share;
      }

      const isNearTarget = share >= (1 - LARGE_CHANGE) * target;
      if (member.state === "new" && isNearTarget) member.state = "settled";
      if (share === member.share && !member.isDue) continue;

      assigned += Math.max(0, share - member.counted);
      sendShare(member, share, nowMs);
    }
  }

  #sumMembers(): Claim {
    const sum = emptyClaim();
    for (const { state, counted, demand } of this.members) {
      sum.share += counted;
      if (state === "left") continue;
      sum.envoys += 1;
      if (state === "new") sum.waiting += 1;
      if (demand !== undefined) {
        sum.measured += 1;
        sum.demand += demand;
      }
    }
    return sum;
  }

  /**
   * A target is a member's demand, scaled down if all demands exceed the rate, plus an equal split of the rest. An
   * unknown demand counts as the average. With a rate of 100, demands of 10 and 30 get 40 % and 60 %.
   */
  #computeTargets(local: Claim, others: Claim): { member: Member; target: number }[] {
    const envoys = local.envoys + others.envoys;
    const averageDemand =
      (local.demand + others.demand) / Math.max(1, local.measured + others.measured);
    const totalDemand = averageDemand * envoys;
    // The rate that the whole limit stands for. For a blocked key without demand, any number but 0 will do.
    const wholeRate = Math.max(totalDemand / (1 - EQUAL_FRACTION), this.quota.perSecond) || 1;

    const present = [...this.members].filter(({ state }) => state !== "left");
    return present.map((member) => {
      const aboveAverage = (member.demand ?? averageDemand) - averageDemand;
      const fraction = 1 / envoys + aboveAverage / wholeRate;
      return { member, target: Math.max(1, Math.floor(WHOLE * fraction)) };
    });
  }

  /** Returns the share that a member gets without room. One that returns already has its share from the lost stream. */
  #firstShare({ state, earlierRate }: Member, target: number, assignedByAll: number): number {
    const overdraft = Math.min(OVERDRAFT * target, (1 + OVERDRAFT) * WHOLE - assignedByAll);
    // The quotient is NaN if both rates are 0, or both are infinite.
    const earlierShare =
      state === "returned" ? (WHOLE * earlierRate) / this.quota.perSecond || 0 : 0;
    return Math.max(1, Math.floor(Math.min(target, Math.max(overdraft, earlierShare))));
  }

  /** A postponed change is tried again at the next refresh. A skipped one waits for another reason to assign. */
  #judgeChange(
    member: Member,
    share: number,
    pressure: Pressure,
    nowMs: number,
  ): "send" | "postpone" | "skip" {
    const difference = Math.abs(share - member.share);
    const isLarge = difference > LARGE_CHANGE * member.share;
    if (member.state === "new") return isLarge ? "send" : "skip";

    const makesRoom = pressure.hasWaitingNewcomer && share < member.share;
    if (makesRoom) return difference > SMALL_CHANGE * member.share ? "send" : "skip";

    const movedTokens =
      (this.quota.perSecond * (difference / WHOLE) * (nowMs - member.changedMs)) / 1_000;
    const isWorthwhile = movedTokens >= MIN_MOVED_TOKENS || (pressure.isOverdrawn && isLarge);
    const maySend = member.isDue || (isLarge && member.mayPush(nowMs));
    if (isWorthwhile && maySend) return "send";
    return isLarge ? "postpone" : "skip";
  }
}

function sendShare(member: Member, share: number, nowMs: number): void {
  if (share !== member.share) member.changedMs = nowMs;
  member.counted = Math.max(member.counted, share);
  member.share = share;
  member.send(nowMs);
}
