// One token bucket of one Envoy, as the node sees it: the demand that Envoy has reported, and the bucket's share of the
// limit of its key. Reports update the demand, and DividedLimit chooses the share.
//
// A share changes in two steps. `assign` sends it, and `acknowledge` records that Envoy has received it. In between,
// Envoy may use the old or the new share, so the larger one stays reserved.

import type { DividedLimit } from "./divided-limit.ts";
import type { Assignment, Usage } from "./envoy-link.ts";
import type { Outbox } from "./outbox.ts";
import type { QuotaLimit } from "./quota-limits.ts";
import { LIFETIME_MS, type Member, REPORT_MS, WHOLE } from "./shares.ts";

/** A key counts as within its limit if its requests exceed the sustainable ones by at most 2 %. */
const WITHIN_LIMIT = 1.02;
/** The demand is rounded up to this many steps for each request per second, so that it is short in the log. */
const DEMAND_STEPS = 16;
/** A bucket is idle at the earliest after one report without requests, which may arrive a second early. */
const MIN_IDLE_MS = REPORT_MS - 1_000;
/** A blocked bucket stays for longer, because the first request of a new bucket passes. */
const BLOCKED_IDLE_MS = 600_000;

/** A report on one bucket, with a better estimate of the time that it covers than Envoy's whole seconds. */
export interface Report {
  readonly usage: Usage;
  readonly seconds: number;
  readonly nowMs: number;
}

export class Bucket implements Member {
  /** Its name on the stream. */
  readonly name: string;
  readonly limit: DividedLimit;
  readonly #outbox: Outbox<Bucket>;

  // Its place in the division of the limit.
  /** It starts as "new", or as "returned" from a lost stream. `settle` and `leave` move it on. */
  state: Member["state"];
  /** The requests per second to which a lost stream had limited it. Infinity if it denied none. */
  readonly rateOnLostStream: number;

  // What Envoy has reported. `record` updates these.
  reportedMs: number;
  /** Requests per second; undefined until a report covers some time. */
  demand: number | undefined;
  /** Whether its last report shows that the demand of the key is within the limit. */
  isWithinLimit = false;
  /** Time of the last report with requests. */
  #usedMs: number;

  // What Envoy has been sent. `assign` updates these.
  /** The last share that was sent, in millionths of the limit. */
  share = 0;
  shareChangedMs: number;
  /** The largest share that Envoy may still be using. */
  reservedShare = 0;
  /** After a report or a change of the limit, Envoy needs an assignment even if the share stays. */
  needsAssignment = true;
  /** Its largest share since the last report, which bounds the tokens that it can have gained. */
  #peakShare = 0;

  constructor(limit: DividedLimit, outbox: Outbox<Bucket>, { usage, seconds, nowMs }: Report) {
    this.name = usage.bucket;
    this.limit = limit;
    this.#outbox = outbox;
    // If its first report covers some time, Envoy already had the bucket on a stream that was lost.
    this.state = usage.seconds > 0 ? "returned" : "new";
    this.rateOnLostStream = usage.denied > 0 ? usage.allowed / seconds : Number.POSITIVE_INFINITY;
    this.shareChangedMs = nowMs;
    this.reportedMs = nowMs;
    this.#usedMs = nowMs;
  }

  record({ usage, seconds, nowMs }: Report): void {
    const requests = usage.allowed + usage.denied;
    if (usage.seconds > 0) {
      this.demand = Math.ceil((DEMAND_STEPS * requests) / seconds) / DEMAND_STEPS;
      this.isWithinLimit = requests <= WITHIN_LIMIT * this.#countSustainable(usage, seconds);
      this.#peakShare = this.share;
    }

    if (requests > 0) this.#usedMs = nowMs;
    this.reportedMs = nowMs;
    this.needsAssignment = true;
  }

  /**
   * Returns how many of the allowed requests the bucket's rate has paid for. The rest came from saved tokens: a full
   * bucket of 1,000 that refills 10 a second allows 500 requests in 5 seconds, but could keep up only 50.
   */
  #countSustainable({ allowed }: Usage, seconds: number): number {
    const refilled = (seconds * this.limit.quota.perSecond * this.#peakShare) / WHOLE;
    return Math.min(allowed, refilled);
  }

  /** A new bucket starts full. So a bucket is idle only after the time in which it has refilled anyway. */
  isIdle(nowMs: number): boolean {
    const { capacity, perSecond } = this.limit.quota;
    const refillMs = perSecond === 0 ? BLOCKED_IDLE_MS : (1_000 * capacity) / perSecond;
    return nowMs - this.#usedMs > Math.max(MIN_IDLE_MS, refillMs);
  }

  mayPush(nowMs: number): boolean {
    return this.#outbox.mayPush(nowMs);
  }

  requireAssignment(): void {
    this.needsAssignment = true;
  }

  settle(): void {
    this.state = "settled";
  }

  /** From now on the bucket asks for nothing, but its share still counts. */
  leave(): void {
    this.state = "left";
  }

  /** Envoy has received the last share, and no longer uses a larger one. */
  acknowledge(): void {
    this.reservedShare = this.share;
  }

  assign(share: number, nowMs: number): void {
    if (share !== this.share) this.shareChangedMs = nowMs;
    this.share = share;
    this.reservedShare = Math.max(this.reservedShare, share);
    this.#peakShare = Math.max(this.#peakShare, share);

    // Only a report extends the lifetime, so the share of an Envoy that has vanished ends in time.
    const lifetimeMs = this.reportedMs + LIFETIME_MS - nowMs;
    this.#outbox.add(this, buildAssignment(this.limit.quota, this.share, lifetimeMs));

    // Assignments that Envoy is not waiting for are called pushes. The outbox limits how often they are sent.
    const isPush = !this.needsAssignment;
    if (isPush) this.#outbox.recordPush(nowMs);
    this.needsAssignment = false;
  }

  /** Makes Envoy delete the bucket. Envoy then reports its next request at once. */
  abandon(): void {
    this.share = 0;
    this.#outbox.add(this, "abandon");
  }
}

export function buildAssignment(
  { capacity, perSecond }: QuotaLimit,
  share: number,
  lifetimeMs: number,
): Assignment {
  return {
    capacity: Math.ceil((capacity * share) / WHOLE),
    perSecond: (perSecond * share) / WHOLE,
    seconds: Math.max(0, Math.round(lifetimeMs / 1_000)),
  };
}
