// The terms in which a limit is divided. A member is one token bucket of one Envoy, and its share is its part of the
// limit. A claim tells the other nodes how much of the limit one node reserves for its members, and what
// their demand is.

/** Shares are whole millionths of a limit, so that their sums are exact. */
export const WHOLE = 1_000_000;
/** Envoy reports at this interval, whatever its configuration says. */
export const REPORT_MS = 5_000;
/** An assignment lasts for two reports and a reserve, from the last report. */
export const LIFETIME_MS = 12_000;
/** A share stays reserved for this long after the last report: one more second covers rounding and transit. */
export const COUNTED_MS = LIFETIME_MS + 1_000;

/** A node's statement to the others about one limit, or the sum of several such statements. */
export interface Claim {
  /** The shares of its members, plus the room into which it wants to let them grow. */
  share: number;
  /** Number of members that have not left. */
  envoys: number;
  /** Number of those whose demand is known. */
  measuredEnvoys: number;
  /** The sum of their demands, in requests per second. */
  demand: number;
  /** Number of newcomers that wait for room. */
  waitingEnvoys: number;
}

export const emptyClaim = (): Claim => ({
  share: 0,
  envoys: 0,
  measuredEnvoys: 0,
  demand: 0,
  waitingEnvoys: 0,
});

/** One bucket of one Envoy. Only its own methods change it. */
export interface Member {
  /**
   * "new": waits for its first full share. "returned": has come from a lost stream, and does not grow before its next
   * report. "left": abandoned or disconnected; it wants nothing, but may still use its share.
   */
  readonly state: "new" | "returned" | "settled" | "left";
  /** Requests per second; undefined until a report covers some time. */
  readonly demand: number | undefined;
  /** For "returned": the rate that it was limited to, per second. Infinity if it denied nothing. */
  readonly rateOnLostStream: number;
  /** The last share that was sent; 0 before the first. */
  readonly share: number;
  /** The largest share that may be in force: a smaller one counts only after its acknowledgement. */
  readonly reservedShare: number;
  /** When its share last changed. */
  readonly shareChangedMs: number;
  /** Whether it gets a message even if its share stays: after a report, or a change of the limit. */
  readonly needsAssignment: boolean;
  /** Returns whether its Envoy may get a message that it has not asked for. */
  mayPush(nowMs: number): boolean;
  /** Sends a share to its Envoy. */
  assign(share: number, nowMs: number): void;
  /** Ends the state "new" or "returned". */
  settle(): void;
  requireAssignment(): void;
}

export function sumMembers(members: Iterable<Member>): Claim {
  const sum = emptyClaim();
  for (const { state, reservedShare, demand } of members) {
    sum.share += reservedShare;
    if (state === "left") continue;
    sum.envoys += 1;
    if (state === "new") sum.waitingEnvoys += 1;
    if (demand !== undefined) {
      sum.measuredEnvoys += 1;
      sum.demand += demand;
    }
  }
  return sum;
}
