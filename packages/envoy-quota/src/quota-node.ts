// One node of the quota service, which divides the limit of each key among Envoys. A claim states how much of a limit a
// node wants. The node appends its claims to a log, reads those of the other nodes, and then assigns shares to its own
// Envoys. If two nodes claim the same room, the earlier entry of the log wins.
//
// Work on streams and limits runs as jobs of one queue, so it can pause and is never seen half done. Two loops run:
// - The tick runs four times a second. It answers the Envoys, and deletes what has expired.
// - The exchange starts after each tick, report or change. It sends claims, reads the log and assigns shares, in
//   rounds, until no claim has changed.
//
// For example, a report from an Envoy takes this way:
// 1. Its EnvoyStream records the demand of each bucket, and marks the affected limits in the LimitTable as changed.
// 2. The ClaimExchange sends new claims for those limits, and reads the log into OtherNodes.
// 3. It then calls #assign(), which divides the limits and sends the new shares on each stream.

import type { Timer } from "tidegate/internal";
import { BucketMemory } from "./bucket-memory.ts";
import { ClaimExchange } from "./claim-exchange.ts";
import type { ClaimLog } from "./claim-log.ts";
import type { DividedLimit } from "./divided-limit.ts";
import type { EnvoyLink, QuotaKey, QuotaStream, Usage } from "./envoy-link.ts";
import { JobQueue, type QuotaJob } from "./job-queue.ts";
import { LimitTable } from "./limit-table.ts";
import { OtherNodes } from "./other-nodes.ts";
import { EnvoyStream, type StreamOwner } from "./quota-stream.ts";
import { WHOLE } from "./shares.ts";

export interface QuotaNodeOptions {
  /** Differs from node to node, and after each restart. */
  readonly name: string;
  /** Its calls must end within a timeout. */
  readonly log: ClaimLog;
  /** `now` returns a monotonic time in milliseconds. */
  readonly timer: Timer & { now(): number };
  /** The minimum number of nodes to assume while the log is unavailable. Default: 1. */
  readonly expectedNodes?: number | undefined;
  /** Memory for buckets. Further buckets get equal shares. Default: 64 MiB. */
  readonly maxBytes?: number;
}

/** Time between exchanges if nothing changes. */
const TICK_MS = 250;
const TICKS_PER_SWEEP = 4;

/** Divides limits among the Envoys of all nodes with the same log. It works until `close`. */
export class QuotaNode {
  readonly #options: QuotaNodeOptions;
  readonly #others: OtherNodes;
  readonly #jobs: JobQueue;
  readonly #limits: LimitTable;
  readonly #exchange: ClaimExchange;
  readonly #memory: BucketMemory;
  readonly #streamOwner: StreamOwner;
  /** A closed stream stays until its last share has expired. */
  readonly #streams = new Set<EnvoyStream>();
  #openStreams = 0;
  #cancelTick: (() => void) | undefined;

  constructor(options: QuotaNodeOptions) {
    const now = () => options.timer.now();
    this.#options = options;
    this.#jobs = new JobQueue(options.timer);
    this.#others = new OtherNodes({
      name: options.name,
      log: options.log,
      jobs: this.#jobs,
      now,
      changed: (id) => this.#scheduleRoundFor(id),
    });
    this.#limits = new LimitTable(this.#others, now);
    this.#exchange = new ClaimExchange({
      timer: options.timer,
      jobs: this.#jobs,
      others: this.#others,
      limits: this.#limits,
      assign: () => this.#assign(),
    });
    this.#memory = new BucketMemory(options.maxBytes);
    this.#streamOwner = this.#createStreamOwner();
    this.#jobs.run(this.#tick(0));
  }

  /** Set while the log is unavailable. */
  get failure(): { readonly cause: unknown } | undefined {
    return this.#exchange.failure;
  }

  /** Number of reports of buckets for which memory was full. */
  get overflows(): number {
    return this.#memory.overflows;
  }

  /** Number of buckets that have a share. */
  get buckets(): number {
    return [...this.#streams].reduce((sum, { size }) => sum + size, 0);
  }

  /** Adds the stream of an Envoy. */
  open(link: EnvoyLink): QuotaStream {
    const stream = new EnvoyStream(this.#streamOwner, link);
    this.#streams.add(stream);
    this.#openStreams += 1;
    return {
      report: (usages) => this.#jobs.run(this.#report(stream, usages)),
      close: () => {
        if (!stream.isClosed) this.#openStreams -= 1;
        stream.close();
      },
    };
  }

  /** Stops the node. Its claims stay until they expire, as after a crash. */
  close(): void {
    this.#exchange.close();
    this.#cancelTick?.();
  }

  /** Returns the services of the node that its streams use. */
  #createStreamOwner(): StreamOwner {
    return {
      now: () => this.#options.timer.now(),
      admitBucket: (key, bytes) => this.#admitBucket(key, bytes),
      free: (bytes) => this.#memory.free(bytes),
      equalShare: () => this.#findEqualShare(),
      markChanged: (id) => this.#scheduleRoundFor(id),
      run: (job) => this.#jobs.run(job),
    };
  }

  /** Returns the share of one Envoy if all had the same, and each node had as many Envoys as this one. */
  #findEqualShare(): number {
    return WHOLE / this.#countNodes() / this.#openStreams;
  }

  *#report(stream: EnvoyStream, usages: Iterable<Usage | undefined>): QuotaJob {
    yield* stream.report(usages);
    this.#exchange.schedule();
  }

  /** Reserves memory for a bucket, and returns the limit of its key; undefined if memory is full. */
  #admitBucket(key: QuotaKey, bytes: number): DividedLimit | undefined {
    const fits = this.#memory.reserve(bytes);
    return fits ? this.#limits.getOrCreate(key) : undefined;
  }

  #scheduleRoundFor(id: string): void {
    const isInUse = this.#limits.markChanged(id);
    if (isInUse) this.#exchange.schedule();
  }

  *#tick(count: number): QuotaJob {
    if (this.#exchange.isClosed) return;
    // The next tick is scheduled only when this one starts, so at most two are in the queue.
    const { timer } = this.#options;
    this.#cancelTick = timer.after(TICK_MS, () => this.#jobs.run(this.#tick(count + 1)));

    // Envoys get their answers even if the log hangs.
    yield* this.#assign();
    const nowMs = timer.now();
    for (const stream of this.#streams) yield* stream.resume(nowMs);
    if (count % TICKS_PER_SWEEP === 0) yield* this.#sweep(nowMs);
    this.#exchange.schedule();
  }

  /** Deletes expired claims, buckets and streams, and follows changes of the policies. */
  *#sweep(nowMs: number): QuotaJob {
    yield* this.#others.deleteExpired();
    for (const stream of this.#streams) {
      yield* stream.deleteExpired(nowMs);
      if (stream.isClosed && stream.size === 0) this.#streams.delete(stream);
    }
    for (const limit of this.#limits.values()) {
      const { needsRound } = limit.refresh();
      if (needsRound) this.#scheduleRoundFor(limit.id);
      yield;
    }
  }

  *#assign(): QuotaJob {
    // Without the log, each node may use an equal fraction of the room that the others had left.
    const isLogDown = this.failure !== undefined;
    const unclaimedFraction = isLogDown ? 1 / this.#countNodes() : 0;
    yield* this.#limits.assign(unclaimedFraction);
    for (const stream of this.#streams) yield* stream.flush();
  }

  #countNodes(): number {
    return Math.max(this.#options.expectedNodes ?? 1, this.#others.count + 1);
  }
}
