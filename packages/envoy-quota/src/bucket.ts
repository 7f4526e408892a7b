// One token bucket of one Envoy, as the node sees it: the demand that Envoy has reported, and the bucket's share of the
// limit of its key. Reports update the demand, and DividedLimit chooses the share.

import { type DividedLimit, LIFETIME_MS, type Member, REPORT_MS, WHOLE } from "./divided-limit.ts";
import type { Assignment, Usage } from "./envoy-link.ts";
import type { Outbox } from "./outbox.ts";
import type { QuotaLimit } from "./quota-limits.ts";

/** Up to this ratio of requests to allowed ones, a key is within its limit. Beyond it, all its buckets deny. */
const WITHIN_LIMIT = 1.02;
/** The demand is rounded up to this many steps for each request per second, so that it is short in the log. */
const DEMAND_STEPS = 16;
/** A report may arrive a little early. */
const MIN_IDLE_MS = REPORT_MS - 1_000;
/** A blocked bucket stays for longer, because the first request of a new bucket passes. */
const BLOCKED_IDLE_MS = 600_000;

/** A report on one bucket, with a better estimate of the time that it covers than Envoy's whole seconds. */
export interface Report {
  readonly usage: Usage;
  readonly seconds: number;
  readonly nowMs: number;
}

/** Member describes the public fields without a comment. */
export class Bucket implements Member {
  /** Its name on the stream. */
  readonly name: string;
  readonly limit: DividedLimit;
  readonly earlierRate: number;
  state: Member["state"];
  demand: number | undefined;
  share = 0;
  counted = 0;
  changedMs: number;
  isDue = true;
  reportedMs: number;
  /** Whether its last report shows that the demand of the key is within the limit. */
  isWithinLimit = false;
  readonly #outbox: Outbox<Bucket>;
  /** Time of the last report with requests. */
  #usedMs: number;
  /** Its largest share since the last report. */
  #peakShare = 0;

  constructor(limit: DividedLimit, outbox: Outbox<Bucket>, { usage, seconds, nowMs }: Report) {
    this.name = usage.bucket;
    this.limit = limit;
    this.#outbox = outbox;
    // If its first report covers some time, Envoy already had the bucket on a stream that was lost.
    this.state = usage.seconds > 0 ? "returned" : "new";
    this.earlierRate = usage.denied > 0 ? usage.allowed / seconds : Number.POSITIVE_INFINITY;
    this.changedMs = nowMs;
    this.reportedMs = nowMs;
    this.#usedMs = nowMs;
  }

  record({ usage, seconds, nowMs }: Report): void {
    const requests = usage.allowed + usage.denied;
    if (usage.seconds > 0) {
      this.demand = Math.ceil((DEMAND_STEPS * requests) / seconds) / DEMAND_STEPS;
      // A large bucket denies nothing for a while, although the demand exceeds its rate.
      const refilled = (seconds * this.limit.quota.perSecond * this.#peakShare) / WHOLE;
      this.isWithinLimit = requests <= WITHIN_LIMIT * Math.min(usage.allowed, refilled);
      this.#peakShare = this.share;
    }

    if (requests > 0) this.#usedMs = nowMs;
    this.reportedMs = nowMs;
    this.isDue = true;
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

  send(nowMs: number): void {
    // Only a report extends the lifetime, so the share of an Envoy that has vanished ends in time.
    const lifetimeMs = this.reportedMs + LIFETIME_MS - nowMs;
    this.#outbox.add(this, buildAssignment(this.limit.quota, this.share, lifetimeMs));
    if (!this.isDue) this.#outbox.recordPush(nowMs);

    this.#peakShare = Math.max(this.#peakShare, this.share);
    this.isDue = false;
  }

  /** Makes Envoy delete the bucket. Envoy then reports its next request at once. */
  abandon(): void {
    this.share = 0;
    this.#outbox.add(this, undefined);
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
