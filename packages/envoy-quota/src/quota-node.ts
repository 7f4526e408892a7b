// One node of the quota service. It appends its claims to the log, reads those of the other nodes, and then assigns
// shares to its own Envoys. If two nodes claim the same room, the earlier entry of the log wins.

import type { Timer } from "tidegate/internal";
import type { ClaimLog } from "./claim-log.ts";
import { type Claim, DividedLimit, WHOLE } from "./divided-limit.ts";
import { JobQueue, type QuotaJob } from "./job-queue.ts";
import { OtherNodes } from "./other-nodes.ts";
import {
  type EnvoyLink,
  EnvoyStream,
  type QuotaKey,
  type QuotaStream,
  type StreamOwner,
  type Usage,
} from "./quota-stream.ts";

export interface QuotaNodeOptions {
  /** Differs from node to node, and after each restart. */
  readonly name: string;
  /** Its calls must end within a timeout. */
  readonly log: ClaimLog;
  /** `now` returns a monotonic time in milliseconds. */
  readonly timer: Timer & { now(): number };
  /** The least number of nodes to assume while the log is unavailable. Default: 1. */
  readonly expectedNodes?: number | undefined;
  /** Memory for buckets. Further buckets get equal shares. Default: 64 MiB. */
  readonly maxBytes?: number;
}

/** Time between exchanges if nothing changes. */
const TICK_MS = 250;
const TICKS_PER_SWEEP = 4;
/** Changes within this time share one exchange. */
const GATHER_MS = 5;
const MAX_CLAIMS = 2_000;
const MAX_BYTES = 67_108_864;

/** Divides limits among the Envoys of all nodes with the same log. It works until `close`. */
export class QuotaNode {
  /** Set while the log is unavailable. */
  failure: { readonly cause: unknown } | undefined;
  /** Number of reports of buckets for which memory was full. */
  overflows = 0;
  readonly #options: QuotaNodeOptions;
  readonly #others: OtherNodes;
  readonly #jobs: JobQueue;
  readonly #limits = new Map<string, DividedLimit>();
  readonly #streams = new Set<EnvoyStream>();
  /** Limits whose claims, and whose assignments, may have to change. */
  readonly #toClaim = new Set<string>();
  readonly #toAssign = new Set<string>();
  #openStreams = 0;
  #bytes = 0;
  #isExchanging = false;
  #isClosed = false;
  #cancelTick: (() => void) | undefined;

  constructor(options: QuotaNodeOptions) {
    this.#options = options;
    this.#others = new OtherNodes(options.name, options.log, this.#owner.now);
    this.#jobs = new JobQueue(options.timer);
    this.#owner.run(this.#tick(0));
  }

  /** Number of buckets that hold a share. */
  get buckets(): number {
    return [...this.#streams].reduce((sum, { size }) => sum + size, 0);
  }

  /** Adds the stream of an Envoy. */
  open(link: EnvoyLink): QuotaStream {
    const stream = new EnvoyStream(this.#owner, link);
    this.#streams.add(stream);
    this.#openStreams += 1;
    return {
      report: (usages) => this.#jobs.run(this.#report(stream, usages)),
      close: () => {
        if (!stream.isClosed) this.#openStreams -= 1;
        stream.isClosed = true;
        this.#owner.run(stream.leaveAll());
      },
    };
  }

  /** Stops the node. Its claims stay until they expire, as after a crash. */
  close(): void {
    this.#isClosed = true;
    this.#cancelTick?.();
  }

  readonly #owner: StreamOwner = {
    now: () => this.#options.timer.now(),
    join: (key, bytes) => this.#join(key, bytes),
    free: (bytes) => {
      this.#bytes -= bytes;
    },
    equalShare: () => WHOLE / this.#nodes / this.#openStreams,
    changed: (id) => {
      if (!this.#limits.has(id)) return;
      this.#toClaim.add(id);
      this.#toAssign.add(id);
      this.#exchangeSoon();
    },
    run: (job) => void this.#jobs.run(job),
  };

  *#report(stream: EnvoyStream, usages: Iterable<Usage | undefined>): QuotaJob {
    yield* stream.report(usages);
    this.#exchangeSoon();
  }

  get #nodes(): number {
    return Math.max(this.#options.expectedNodes ?? 1, this.#others.count + 1);
  }

  #join({ id, limit }: QuotaKey, bytes: number): DividedLimit | undefined {
    if (this.#bytes + bytes > (this.#options.maxBytes ?? MAX_BYTES)) {
      this.overflows += 1;
      return undefined;
    }
    this.#bytes += bytes;
    if (!this.#limits.has(id)) this.#limits.set(id, new DividedLimit(limit));
    return this.#limits.get(id);
  }

  *#tick(count: number): QuotaJob {
    if (this.#isClosed) return;
    // The next tick waits for this one, so at most two are in the queue.
    const next = () => this.#owner.run(this.#tick(count + 1));
    this.#cancelTick = this.#options.timer.after(TICK_MS, next);
    // Envoys get their answers even if the log hangs.
    yield* this.#assign();
    const nowMs = this.#owner.now();
    for (const stream of this.#streams) yield* stream.resume(nowMs);
    if (count % TICKS_PER_SWEEP === 0) yield* this.#sweep(nowMs);
    this.#exchangeSoon();
  }

  *#sweep(nowMs: number): QuotaJob {
    yield* this.#others.deleteExpired(this.#owner.changed);
    for (const stream of this.#streams) {
      yield* stream.deleteExpired(nowMs);
      if (stream.isClosed && stream.size === 0) this.#streams.delete(stream);
    }
    for (const [id, divided] of this.#limits) {
      if (divided.refresh()) this.#owner.changed(id);
      yield;
    }
  }

  #exchangeSoon(): void {
    if (this.#isExchanging || this.#isClosed) return;
    this.#isExchanging = true;
    this.#options.timer.after(GATHER_MS, () => void this.#exchange());
  }

  async #exchange(): Promise<void> {
    const claims = new Map<string, Claim>();
    await this.#jobs.run(this.#takeClaims(claims));
    while (!this.#isClosed) {
      let failure: QuotaNode["failure"];
      try {
        await this.#others.exchange(claims, this.#owner.changed, this.#jobs);
      } catch (cause) {
        failure = { cause };
      }
      await this.#jobs.run(this.#exchanged(claims, failure));
      if (claims.size === 0) break;
    }
    this.#isExchanging = false;
  }

  /** Assigns shares after an exchange, and replaces its claims by the next ones. */
  *#exchanged(claims: Map<string, Claim>, failure: QuotaNode["failure"]): QuotaJob {
    if (failure === undefined) for (const [id, { share }] of claims) this.#grant(id, share);
    // The log may come back empty.
    else if (!this.failure)
      for (const divided of this.#limits.values()) divided.published = undefined;
    this.failure = failure;
    yield* this.#assign();
    claims.clear();
    yield* this.#takeClaims(claims);
  }

  /** Adds the claims that have changed; none while the log is unavailable, so that all grants stay. */
  *#takeClaims(claims: Map<string, Claim>): QuotaJob {
    for (const id of this.#toClaim) {
      if (claims.size === MAX_CLAIMS) break;
      yield;
      this.#toClaim.delete(id);
      const divided = this.#limits.get(id)!;
      if (divided.members.size === 0) this.#limits.delete(id);
      if (this.failure !== undefined) continue;
      const claim = divided.claim(this.#others.claimOn(id));
      if (divided.published !== undefined && isEqual(claim, divided.published)) {
        this.#grant(id, claim.share);
        continue;
      }
      divided.published = claim;
      divided.granted = Math.min(divided.granted, claim.share);
      claims.set(id, claim);
    }
  }

  /** Call it only with a claim that is in the log. */
  #grant(id: string, claimed: number): void {
    const divided = this.#limits.get(id);
    const granted = Math.min(claimed, WHOLE - this.#others.claimOn(id).share);
    if (divided === undefined || granted === divided.granted) return;
    divided.granted = granted;
    this.#toAssign.add(id);
  }

  *#assign(): QuotaJob {
    // Without the log, each node may use an equal part of the room that the others had left.
    const part = this.failure === undefined ? 0 : 1 / this.#nodes;
    for (const id of this.#toAssign) {
      const divided = this.#limits.get(id);
      if (divided === undefined) continue;
      const others = this.#others.claimOn(id);
      const granted = Math.max(divided.granted, Math.floor(part * (WHOLE - others.share)));
      yield* divided.assign(others, granted, this.#owner.now());
      this.#toClaim.add(id);
      yield;
    }
    this.#toAssign.clear();
    for (const stream of this.#streams) yield* stream.flush();
  }
}

function isEqual(one: Claim, other: Claim): boolean {
  return (Object.keys(one) as (keyof Claim)[]).every((name) => one[name] === other[name]);
}
