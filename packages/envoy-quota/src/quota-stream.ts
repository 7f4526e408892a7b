// The stream of one Envoy. It passes Envoy's reports to its buckets, and leads each bucket through three stages:
//
//   stage     begins when                                                       its share    it is in
//   active    its first report arrives                                          is renewed   #buckets and #active
//   left      it is idle, its key changes, or the stream closes                 is reserved  #buckets
//   deleted   Envoy confirms that it has dropped it, or its assignment expires  is free      neither
//
// A bucket that has left asks for nothing, but Envoy may still use its share. Envoy drops a bucket when it is told to
// "abandon" it, which the node does only for idle ones.

import { Bucket, buildAssignment, type Report } from "./bucket.ts";
import type { DividedLimit } from "./divided-limit.ts";
import type { EnvoyLink, QuotaKey, Usage } from "./envoy-link.ts";
import type { QuotaJob } from "./job-queue.ts";
import { SILENT_MS } from "./other-nodes.ts";
import { Outbox } from "./outbox.ts";
import { UNLIMITED } from "./quota-limits.ts";
import { COUNTED_MS, LIFETIME_MS, REPORT_MS } from "./shares.ts";

/** The node of a stream. */
export interface StreamOwner {
  now(): number;
  /** Reserves memory for a new bucket, and returns the limit of its key; undefined if memory is full. */
  admitBucket(key: QuotaKey, bytes: number): DividedLimit | undefined;
  free(bytes: number): void;
  /** Returns the share for a bucket that could not join. */
  equalShare(): number;
  /** The shares of the limit with this id may have to change. */
  markChanged(id: string): void;
  run(job: QuotaJob): void;
}

/** Estimates the memory of a bucket, with its limit and its key. */
const bytesOf = (name: string) => 1_200 + 3 * name.length;

/** Its generator methods are jobs, which the node runs one after the other. */
export class EnvoyStream {
  readonly #owner: StreamOwner;
  readonly #outbox: Outbox<Bucket>;
  /** All buckets whose shares count, including those that have left. */
  readonly #buckets = new Set<Bucket>();
  /** The buckets that have not left, by name. */
  readonly #active = new Map<string, Bucket>();
  /** It is "new" until the first report. */
  #state: "new" | "open" | "closed" = "new";
  /** The first report after a reconnect, while it waits to be recorded. */
  #postponed: { readonly usages: readonly Usage[]; readonly untilMs: number } | undefined;

  constructor(owner: StreamOwner, link: EnvoyLink) {
    this.#owner = owner;
    this.#outbox = new Outbox(link);
  }

  get size(): number {
    return this.#buckets.size;
  }

  get isClosed(): boolean {
    return this.#state === "closed";
  }

  /** Reports and messages stop at once; the buckets leave in a job. */
  close(): void {
    this.#state = "closed";
    this.#owner.run(this.#leaveAll());
  }

  /** Records a report of Envoy. The message is decoded step by step, and a step without a usage is undefined. */
  *report(message: Iterable<Usage | undefined>): QuotaJob {
    const isFirst = this.#state === "new";
    const usages: Usage[] = [];
    for (const usage of message) {
      if (this.isClosed) return;
      if (usage !== undefined) usages.push(usage);
      yield;
    }
    if (!this.isClosed) this.#state = "open";

    // If a first report covers some time, Envoy has come from another node, which may have died. That node's last claim
    // still includes this Envoy's demand. So that it does not count twice, wait until the claim is ignored.
    const isReconnect = isFirst && usages.some(({ seconds }) => seconds > 0);
    if (isReconnect) this.#postponed = { usages, untilMs: this.#owner.now() + SILENT_MS };
    else yield* this.#recordAll(usages);
  }

  /** Records a postponed report if its time has come. */
  *resume(nowMs: number): QuotaJob {
    if (this.#postponed === undefined || nowMs < this.#postponed.untilMs) return;
    yield* this.#recordAll(this.#postponed.usages);
    this.#postponed = undefined;
  }

  *deleteExpired(nowMs: number): QuotaJob {
    for (const bucket of this.#buckets) {
      if (nowMs - bucket.reportedMs >= COUNTED_MS) this.#delete(bucket);
      yield;
    }
  }

  /** Sends all new assignments in one message. */
  *flush(): QuotaJob {
    if (this.isClosed) return;
    yield* this.#outbox.flush((shrunk) => this.#owner.run(this.#releaseShares(shrunk)));
  }

  /** Envoy has received the smaller shares of these buckets, so the difference is free. */
  *#releaseShares(shrunk: readonly Bucket[]): QuotaJob {
    for (const bucket of this.#outbox.endAcknowledgement(shrunk)) {
      bucket.acknowledge();
      const isAbandoned = bucket.share === 0;
      if (isAbandoned) this.#delete(bucket);
      else this.#owner.markChanged(bucket.limit.id);
      yield;
    }
    yield* this.flush();
  }

  *#recordAll(usages: readonly Usage[]): QuotaJob {
    for (const usage of usages) {
      this.#record(usage, this.#owner.now());
      yield;
    }
  }

  #record(usage: Usage, nowMs: number): void {
    this.#leaveIfKeyChanged(usage);

    const bucket = this.#active.get(usage.bucket);
    if (bucket === undefined) this.#recordFirstReport(usage, nowMs);
    else this.#recordLaterReport(bucket, usage, nowMs);
  }

  /** A new configuration can give a bucket another key. It then starts again as a new bucket. */
  #leaveIfKeyChanged(usage: Usage): void {
    const bucket = this.#active.get(usage.bucket);
    if (bucket !== undefined && bucket.limit.id !== usage.key?.id) this.#leave(bucket);
  }

  #recordFirstReport(usage: Usage, nowMs: number): void {
    const report = { usage, seconds: estimateSeconds(usage, REPORT_MS), nowMs };
    const bucket = this.#join(report);
    if (bucket === undefined) {
      this.#assignUntracked(usage);
      return;
    }
    bucket.record(report);
    this.#renewOrAbandon(bucket, nowMs);
  }

  #recordLaterReport(bucket: Bucket, usage: Usage, nowMs: number): void {
    bucket.record({ usage, seconds: estimateSeconds(usage, nowMs - bucket.reportedMs), nowMs });
    // Once its demand has been measured on this stream, it is no longer a newcomer.
    if (usage.seconds > 0) bucket.settle();
    this.#renewOrAbandon(bucket, nowMs);
  }

  #renewOrAbandon(bucket: Bucket, nowMs: number): void {
    // Each report renews the assignment, so the claim must be renewed too, even if it stays the same.
    bucket.limit.forgetPublished();
    this.#owner.markChanged(bucket.limit.id);

    if (bucket.isIdle(nowMs)) {
      this.#leave(bucket);
      bucket.abandon();
    }
  }

  /** Returns undefined if no limit applies to the bucket, or if memory is full. */
  #join(report: Report): Bucket | undefined {
    const { bucket: name, key } = report.usage;
    if (key === undefined) return undefined;
    const limit = this.#owner.admitBucket(key, bytesOf(name));
    if (limit === undefined) return undefined;

    const bucket = new Bucket(limit, this.#outbox, report);
    limit.members.add(bucket);
    this.#active.set(name, bucket);
    this.#buckets.add(bucket);
    return bucket;
  }

  /** Gives an equal share to a bucket that could not join, or abandons it if it had no requests. */
  #assignUntracked({ bucket, key, allowed, denied }: Usage): void {
    const assignment = buildAssignment(
      key?.limit() ?? UNLIMITED,
      this.#owner.equalShare(),
      LIFETIME_MS,
    );
    this.#outbox.addUntracked(bucket, allowed + denied === 0 ? "abandon" : assignment);
  }

  *#leaveAll(): QuotaJob {
    this.#postponed = undefined;
    for (const bucket of this.#active.values()) {
      // While a key asks for less than its limit, it does no harm if a share is given out twice. So free it at once.
      if (bucket.isWithinLimit) this.#delete(bucket);
      else this.#leave(bucket);
      yield;
    }
  }

  #leave(bucket: Bucket): void {
    // If it has left before, another bucket may have its name by now.
    if (bucket.state !== "left") this.#active.delete(bucket.name);
    bucket.leave();
    this.#owner.markChanged(bucket.limit.id);
  }

  #delete(bucket: Bucket): void {
    if (!this.#buckets.has(bucket)) return;
    this.#buckets.delete(bucket);
    this.#leave(bucket);
    this.#outbox.forget(bucket);
    bucket.limit.members.delete(bucket);
    this.#owner.free(bytesOf(bucket.name));
  }
}

/** Envoy rounds down: reports that are 5.0 s apart often state 4. So use our clock, within the stated second. */
function estimateSeconds({ seconds }: Usage, elapsedMs: number): number {
  return Math.min(seconds + 1, Math.max(seconds, elapsedMs / 1_000));
}
