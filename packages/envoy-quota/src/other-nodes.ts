// Sends this node's claims to the log that all nodes share, and keeps a copy of the claims of the others. A claim
// states how much of a limit a node wants. The copy outlasts a log that loses its data.

import { type ClaimLog, type ClaimPage, PAGE_ENTRIES } from "./claim-log.ts";
import type { JobQueue, QuotaJob } from "./job-queue.ts";
import { type Claim, COUNTED_MS, emptyClaim } from "./shares.ts";

/** After this long without a message, the demand of a node no longer counts. Its shares count until they expire. */
export const SILENT_MS = 1_000;

/** A longer gap between two reads of the log counts as only this long, so that an outage makes no node silent. */
const MAX_READ_GAP_MS = SILENT_MS / 2;

/** An entry of the log, as JSON. It has arrays, to be short. */
type ClaimMessage = [node: string, sequence: number, rows: ClaimRow[]];
type ClaimRow = [
  id: string,
  share: number,
  envoys: number,
  measured: number,
  demand: number,
  waiting: number,
];

interface OtherNodesOptions {
  /** The name of this node. */
  readonly name: string;
  readonly log: ClaimLog;
  readonly jobs: JobQueue;
  readonly now: () => number;
  /** Receives the id of each limit on which another node's claim has arrived or expired. */
  readonly changed: (id: string) => void;
}

/** Its times are those of `#logMs`. */
interface OtherNode {
  /** The number and the time of its last message. */
  readonly sequence: number;
  readonly seenMs: number;
  /** By the id of the limit. */
  readonly claims: Map<string, Claim & { readonly atMs: number }>;
}

export class OtherNodes {
  readonly #options: OtherNodesOptions;
  readonly #nodes = new Map<string, OtherNode>();
  /** The number of this node's last message. */
  #sequence = 0;
  /** How far the log has been read, and when. */
  #position = 0;
  #readAtMs = 0;
  /** A clock that stops while the log is unavailable: the other nodes then renew shares without a message. */
  #logMs = 0;

  constructor(options: OtherNodesOptions) {
    this.#options = options;
  }

  /** Number of nodes that are not silent. */
  get count(): number {
    return [...this.#nodes.values()].filter((node) => !this.#isSilent(node)).length;
  }

  /** Returns the sum of their claims on a limit. */
  claimOn(id: string): Claim {
    const sum = emptyClaim();
    for (const node of this.#nodes.values()) {
      const claim = node.claims.get(id);
      if (claim === undefined || this.#logMs - claim.atMs > COUNTED_MS) continue;

      sum.share += claim.share;
      if (this.#isSilent(node)) continue;
      sum.envoys += claim.envoys;
      sum.measured += claim.measured;
      sum.demand += claim.demand;
      sum.waiting += claim.waiting;
    }
    return sum;
  }

  /** Appends this node's claims, and reads all earlier ones. */
  async exchange(claims: ReadonlyMap<string, Claim>): Promise<void> {
    const { name, log, jobs } = this.#options;
    this.#sequence += 1;
    const message: ClaimMessage = [name, this.#sequence, Array.from(claims, toRow)];

    let toAppend = JSON.stringify(message);
    for (;;) {
      const page = await log(toAppend, this.#position);
      this.#advanceClock();
      await jobs.run(this.#readPage(page));
      if (page.length < PAGE_ENTRIES) return;
      // The further pages are only read.
      toAppend = "";
    }
  }

  *deleteExpired(): QuotaJob {
    const oldestMs = this.#logMs - COUNTED_MS;
    for (const [name, { seenMs, claims }] of this.#nodes) {
      if (seenMs < oldestMs) this.#nodes.delete(name);
      for (const [id, { atMs }] of claims) {
        if (atMs >= oldestMs) continue;
        claims.delete(id);
        this.#options.changed(id);
      }
      yield;
    }
  }

  #advanceClock(): void {
    const { now } = this.#options;
    this.#logMs += Math.min(MAX_READ_GAP_MS, now() - this.#readAtMs);
    this.#readAtMs = now();
  }

  *#readPage(page: ClaimPage): QuotaJob {
    for (const [position, ageMs, entry] of page) {
      this.#position = position;
      this.#store(JSON.parse(entry), this.#logMs - ageMs);
      yield;
    }
  }

  #isSilent({ seenMs }: OtherNode): boolean {
    return this.#logMs - seenMs >= SILENT_MS;
  }

  #store([name, sequence, rows]: ClaimMessage, atMs: number): void {
    if (name === this.#options.name) return;
    const known = this.#nodes.get(name);
    // A message that timed out may reach the log after a newer one.
    if (sequence <= (known?.sequence ?? 0)) return;

    const claims: OtherNode["claims"] = known?.claims ?? new Map();
    this.#nodes.set(name, { sequence, seenMs: atMs, claims });
    for (const [id, share, envoys, measured, demand, waiting] of rows) {
      claims.set(id, { share, envoys, measured, demand, waiting, atMs });
      this.#options.changed(id);
    }
  }
}

function toRow([id, { share, envoys, measured, demand, waiting }]: [string, Claim]): ClaimRow {
  return [id, share, envoys, measured, demand, waiting];
}
