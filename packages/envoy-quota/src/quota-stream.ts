// The stream of one Envoy, and the life of its buckets:
// 1. A bucket joins the limit of its key with its first report.
// 2. It leaves if it is idle, gets another key, or the stream ends. It then asks for nothing, but its share still
//    counts, because Envoy may still use it. Envoy is told to abandon an idle bucket.
// 3. It is deleted, which frees its share, once Envoy has acknowledged that, or the assignment has expired.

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
  /** Returns the limit for a new bucket that needs `bytes` of memory; undefined if memory is full. */
  join(key: QuotaKey, bytes: number): DividedLimit | undefined;
  free(bytes: number): void;
  /** Returns the share for a bucket that could not join. */
  equalShare(): number;
  /** The shares of the limit with this id may have to change. */
  changed(id: string): void;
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

  /** See QuotaStream.close(). Reports and messages stop at once; the buckets leave in a job. */
  close(): void {
    this.#state = "closed";
    this.#owner.run(this.#leaveAll());
  }

  /** See QuotaStream.report(). */
  *report(message: Iterable<Usage | undefined>): QuotaJob {
    const isFirst = this.#state === "new";
    const usages: Usage[] = [];
    for (const usage of message) {
      if (this.isClosed) return;
      if (usage !== undefined) usages.push(usage);
      yield;
    }
    if (!this.isClosed) this.#state = "open";

    // If Envoy has lost a stream because its node has died, its demand would count twice until that node is silent.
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
    for (const bucket of this.#outbox.endConfirmation(shrunk)) {
      bucket.acknowledge();
      if (bucket.share === 0) this.#delete(bucket);
      else this.#owner.changed(bucket.limit.id);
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
    let known = this.#active.get(usage.bucket);
    if (known !== undefined && known.limit.id !== usage.key?.id) {
      // A new configuration has given the bucket another key.
      this.#leave(known);
      known = undefined;
    }

    const elapsedMs = known === undefined ? REPORT_MS : nowMs - known.reportedMs;
    const report = { usage, seconds: estimateSeconds(usage, elapsedMs), nowMs };
    const bucket = known ?? this.#join(report);
    if (bucket === undefined) {
      this.#assignUntracked(usage);
      return;
    }

    bucket.record(report);
    if (known !== undefined && usage.seconds > 0) bucket.settle();
    // Each report renews the assignment, so the claim must be renewed too, even if it stays the same.
    bucket.limit.forgetPublished();
    this.#owner.changed(bucket.limit.id);

    if (bucket.isIdle(nowMs)) {
      this.#leave(bucket);
      bucket.abandon();
    }
  }

  /** Returns undefined if no limit applies to the bucket, or if memory is full. */
  #join(report: Report): Bucket | undefined {
    const { bucket: name, key } = report.usage;
    if (key === undefined) return undefined;
    const limit = this.#owner.join(key, bytesOf(name));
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
    this.#owner.changed(bucket.limit.id);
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
