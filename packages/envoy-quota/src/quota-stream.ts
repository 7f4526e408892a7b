// The stream of one Envoy: turns its reports into demand, sends assignments, and counts their acknowledgements.

import {
  COUNTED_MS,
  type DividedLimit,
  LIFETIME_MS,
  type Member,
  REPORT_MS,
  WHOLE,
} from "./divided-limit.ts";
import type { QuotaJob } from "./job-queue.ts";
import { SILENT_MS } from "./other-nodes.ts";
import { type QuotaLimit, UNLIMITED } from "./quota-limits.ts";

/** A key of a policy. */
export interface QuotaKey {
  /** A short name, equal on all nodes that share the limit. */
  readonly id: string;
  /** Returns its current limit. Called every second. */
  limit(): QuotaLimit;
}

/** The requests of one bucket since its last report. */
export interface Usage {
  /** The name of the bucket on this stream. */
  readonly bucket: string;
  /** Undefined if no limit applies. */
  readonly key: QuotaKey | undefined;
  readonly allowed: number;
  readonly denied: number;
  /** Whole seconds since the last report, rounded down; 0 for a new bucket. */
  readonly seconds: number;
}

/** An Envoy's part of a limit, for `seconds`. */
export interface Assignment extends QuotaLimit {
  readonly seconds: number;
}

/** The connection to an Envoy. */
export interface EnvoyLink {
  /** Sends assignments by bucket. Undefined abandons the bucket. It may return steps, which the node runs. */
  send(assignments: ReadonlyMap<string, Assignment | undefined>): Iterable<undefined> | undefined;
  /** Calls `received` when Envoy has received all earlier messages. */
  confirm(received: () => void): void;
}

/** The connection of one Envoy to a `QuotaNode`. */
export interface QuotaStream {
  /**
   * Takes one message of Envoy, after all earlier ones. The node may pause after each item, also an undefined one.
   * Rejects, and counts nothing, if the iterator throws.
   */
  report(usages: Iterable<Usage | undefined>): Promise<void>;
  /**
   * The stream has ended. Envoy has stopped, or goes on with its shares. They count until they expire if the demand
   * exceeds the limit. Otherwise they are free at once: it does no harm if other Envoys have them too.
   */
  close(): void;
}

/** The node of a stream. */
export interface StreamOwner {
  now(): number;
  /** Returns the limit for a new member that needs `bytes` of memory; undefined if memory is full. */
  join(key: QuotaKey, bytes: number): DividedLimit | undefined;
  free(bytes: number): void;
  /** Returns the share for a bucket that could not join. */
  equalShare(): number;
  changed(id: string): void;
  run(job: QuotaJob): void;
}

interface ReportedBucket extends Member {
  readonly name: string;
  readonly id: string;
  readonly divided: DividedLimit;
  /** Time of the last report with requests. */
  usedMs: number;
  /** Whether its last report shows that the demand of the key is within the limit. */
  isWithinLimit: boolean;
  /** Its largest share since that report. */
  peakShare: number;
}

/** Time between messages that Envoy has not asked for. With reports and answers, that is below one a second. */
const PUSH_MS = 2_000;
/** Most requests for each allowed one. Shares follow demand, so if a key exceeds its limit, all its buckets deny. */
const WITHIN_LIMIT = 1.02;
/** Estimates the memory of a bucket, with its limit and its key. */
const bytesOf = (name: string) => 1_200 + 3 * name.length;

export class EnvoyStream {
  isClosed = false;
  readonly #owner: StreamOwner;
  readonly #link: EnvoyLink;
  readonly #byName = new Map<string, ReportedBucket>();
  /** Includes the buckets that have left. */
  readonly #counted = new Set<ReportedBucket>();
  readonly #outbox = new Map<string, Assignment | undefined>();
  /** Buckets with a message after the last request for an acknowledgement. */
  readonly #unconfirmed = new Set<ReportedBucket>();
  #isConfirming = false;
  #pushedMs = Number.NEGATIVE_INFINITY;
  #isFirst = true;
  #postponed: { readonly usages: readonly Usage[]; readonly untilMs: number } | undefined;

  constructor(owner: StreamOwner, link: EnvoyLink) {
    this.#owner = owner;
    this.#link = link;
  }

  get size(): number {
    return this.#counted.size;
  }

  *report(message: Iterable<Usage | undefined>): QuotaJob {
    const usages: Usage[] = [];
    for (const usage of message) {
      if (this.isClosed) return;
      if (usage !== undefined) usages.push(usage);
      yield;
    }
    // Envoy has lost a stream. If its node has just died, its demand would count twice until that node is silent.
    if (this.#isFirst && usages.some(({ seconds }) => seconds > 0))
      this.#postponed = { usages, untilMs: this.#owner.now() + SILENT_MS };
    else yield* this.#countAll(usages);
    this.#isFirst = false;
  }

  /** Call it after `isClosed` is set. */
  *leaveAll(): QuotaJob {
    this.#postponed = undefined;
    for (const bucket of this.#byName.values()) {
      if (bucket.isWithinLimit) this.#delete(bucket);
      else this.#leave(bucket);
      yield;
    }
  }

  /** Counts a postponed report if its time has come. */
  *resume(nowMs: number): QuotaJob {
    if (this.#postponed === undefined || nowMs < this.#postponed.untilMs) return;
    yield* this.#countAll(this.#postponed.usages);
    this.#postponed = undefined;
  }

  *deleteExpired(nowMs: number): QuotaJob {
    for (const bucket of this.#counted) {
      if (nowMs - bucket.reportedMs >= COUNTED_MS) this.#delete(bucket);
      yield;
    }
  }

  /** Sends all new assignments in one message. */
  *flush(): QuotaJob {
    if (this.isClosed) return;
    if (this.#outbox.size > 0) yield* this.#link.send(this.#outbox) ?? [];
    this.#outbox.clear();
    if (this.#isConfirming) return;
    const smaller = [...this.#unconfirmed].filter(({ share, counted }) => share < counted);
    this.#unconfirmed.clear();
    if (smaller.length === 0) return;
    this.#isConfirming = true;
    this.#link.confirm(() => this.#owner.run(this.#confirmed(smaller)));
  }

  *#confirmed(smaller: readonly ReportedBucket[]): QuotaJob {
    this.#isConfirming = false;
    for (const bucket of smaller) {
      if (this.#unconfirmed.has(bucket)) continue;
      bucket.counted = bucket.share;
      if (bucket.share === 0) this.#delete(bucket);
      else this.#owner.changed(bucket.id);
      yield;
    }
    yield* this.flush();
  }

  *#countAll(usages: readonly Usage[]): QuotaJob {
    for (const usage of usages) {
      this.#count(usage, this.#owner.now());
      yield;
    }
  }

  #count(usage: Usage, nowMs: number): void {
    const requests = usage.allowed + usage.denied;
    const earlier = this.#byName.get(usage.bucket);
    const known = earlier?.id === usage.key?.id ? earlier : undefined;
    // A new configuration has given the bucket another key.
    if (earlier !== undefined && known === undefined) this.#leave(earlier);
    // Envoy rounds down: reports that are 5.0 s apart often state 4.
    const measured = (known === undefined ? REPORT_MS : nowMs - known.reportedMs) / 1_000;
    const seconds = Math.min(usage.seconds + 1, Math.max(usage.seconds, measured));
    const bucket = known ?? this.#add(usage, seconds, nowMs);
    if (bucket === undefined) {
      const fixed = buildAssignment(
        usage.key?.limit() ?? UNLIMITED,
        this.#owner.equalShare(),
        LIFETIME_MS,
      );
      this.#outbox.set(usage.bucket, requests === 0 ? undefined : fixed);
      return;
    }
    if (usage.seconds > 0) {
      // Multiples of 1/16 are short in the log.
      bucket.demand = Math.ceil((16 * requests) / seconds) / 16;
      // A large bucket denies nothing for a while, although the demand exceeds its rate.
      const refilled = (seconds * bucket.divided.limit.perSecond * bucket.peakShare) / WHOLE;
      bucket.isWithinLimit = requests <= WITHIN_LIMIT * Math.min(usage.allowed, refilled);
      bucket.peakShare = bucket.share;
      if (known !== undefined) bucket.state = "settled";
    }
    if (requests > 0) bucket.usedMs = nowMs;
    bucket.reportedMs = nowMs;
    bucket.isDue = true;
    bucket.divided.published = undefined;
    this.#owner.changed(bucket.id);
    if (isIdle(bucket, nowMs)) this.#abandon(bucket);
  }

  #add(
    { bucket: name, key, ...usage }: Usage,
    seconds: number,
    nowMs: number,
  ): ReportedBucket | undefined {
    const divided = key && this.#owner.join(key, bytesOf(name));
    if (key === undefined || divided === undefined) return undefined;
    const bucket: ReportedBucket = {
      name,
      id: key.id,
      divided,
      state: usage.seconds > 0 ? "returned" : "new",
      demand: undefined,
      earlierRate: usage.denied > 0 ? usage.allowed / seconds : Number.POSITIVE_INFINITY,
      share: 0,
      counted: 0,
      reportedMs: nowMs,
      changedMs: nowMs,
      usedMs: nowMs,
      isWithinLimit: false,
      peakShare: 0,
      isDue: true,
      mayPush: (atMs) => this.#outbox.size > 0 || atMs - this.#pushedMs >= PUSH_MS,
      send: (atMs) => this.#send(bucket, atMs),
    };
    divided.members.add(bucket);
    this.#byName.set(name, bucket);
    this.#counted.add(bucket);
    return bucket;
  }

  #send(bucket: ReportedBucket, nowMs: number): void {
    // Only a report extends the lifetime, so the share of an Envoy that has vanished ends in time.
    const leftMs = bucket.reportedMs + LIFETIME_MS - nowMs;
    bucket.peakShare = Math.max(bucket.peakShare, bucket.share);
    this.#outbox.set(bucket.name, buildAssignment(bucket.divided.limit, bucket.share, leftMs));
    this.#unconfirmed.add(bucket);
    if (!bucket.isDue) this.#pushedMs = nowMs;
    bucket.isDue = false;
  }

  /** Envoy deletes the bucket, and reports its next request at once. */
  #abandon(bucket: ReportedBucket): void {
    this.#leave(bucket);
    bucket.share = 0;
    this.#outbox.set(bucket.name, undefined);
    this.#unconfirmed.add(bucket);
  }

  #leave(bucket: ReportedBucket): void {
    if (bucket.state !== "left") this.#byName.delete(bucket.name);
    bucket.state = "left";
    this.#owner.changed(bucket.id);
  }

  #delete(bucket: ReportedBucket): void {
    if (!this.#counted.delete(bucket)) return;
    this.#leave(bucket);
    this.#unconfirmed.delete(bucket);
    bucket.divided.members.delete(bucket);
    this.#owner.free(bytesOf(bucket.name));
  }
}

/** A blocked bucket stays for longer, because the first request of a new bucket passes. */
const BLOCKED_IDLE_MS = 600_000;

/** A new bucket starts full. So a bucket is idle only after the time in which it has refilled anyway. */
function isIdle({ usedMs, divided: { limit } }: ReportedBucket, nowMs: number): boolean {
  const refillMs =
    limit.perSecond === 0 ? BLOCKED_IDLE_MS : (1_000 * limit.capacity) / limit.perSecond;
  return nowMs - usedMs > Math.max(REPORT_MS - 1_000, refillMs);
}

function buildAssignment(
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
