// Sends this node's claims to the log that all nodes share, and keeps a copy of the claims of the others. A claim
// states how much of a limit a node wants. The copy outlasts a log that loses its data.
//
// Claims age by the uptime of the log, a clock that stops during an outage. The other nodes go on renewing the shares
// of their Envoys then, but cannot say so. By the real clock, their claims would expire while they are still in use.

import { type ClaimLog, type ClaimPage, PAGE_ENTRIES } from "./claim-log.ts";
import type { JobQueue, QuotaJob } from "./job-queue.ts";
import { type Claim, COUNTED_MS, emptyClaim } from "./shares.ts";

/** After this long without a message, the demand of a node no longer counts. Its shares count until they expire. */
export const SILENT_MS = 1_000;

/** A longer gap between two reads of the log counts as only this long, so that an outage makes no node silent. */
const MAX_READ_GAP_MS = SILENT_MS / 2;

/** With this in place of a message, the log is only read. */
const APPEND_NOTHING = "";

/** An entry of the log, as JSON. It has arrays, to be short. */
type ClaimMessage = [node: string, sequence: number, rows: ClaimRow[]];
type ClaimRow = [
  id: string,
  share: number,
  envoys: number,
  measuredEnvoys: number,
  demand: number,
  waitingEnvoys: number,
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

interface OtherNode {
  /** The number and the time of its last message. */
  readonly sequence: number;
  readonly seenAtUptimeMs: number;
  /** By the id of the limit. */
  readonly claims: Map<string, Claim & { readonly atUptimeMs: number }>;
}

export class OtherNodes {
  readonly #options: OtherNodesOptions;
  readonly #nodes = new Map<string, OtherNode>();
  /** The number of this node's last message. */
  #sequence = 0;
  /** How far the log has been read, and when by the real clock. */
  #position = 0;
  #lastReadMs = 0;
  #uptimeMs = 0;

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
      if (claim === undefined || this.#uptimeMs - claim.atUptimeMs > COUNTED_MS) continue;

      sum.share += claim.share;
      if (this.#isSilent(node)) continue;
      sum.envoys += claim.envoys;
      sum.measuredEnvoys += claim.measuredEnvoys;
      sum.demand += claim.demand;
      sum.waitingEnvoys += claim.waitingEnvoys;
    }
    return sum;
  }

  /** Appends this node's claims, and reads all earlier ones. */
  async appendAndRead(claims: ReadonlyMap<string, Claim>): Promise<void> {
    const { name, log, jobs } = this.#options;
    this.#sequence += 1;
    const message: ClaimMessage = [name, this.#sequence, Array.from(claims, toRow)];

    let toAppend = JSON.stringify(message);
    for (;;) {
      const page = await log(toAppend, this.#position);
      this.#advanceClock();
      await jobs.run(this.#readPage(page));
      if (page.length < PAGE_ENTRIES) return;
      toAppend = APPEND_NOTHING;
    }
  }

  *deleteExpired(): QuotaJob {
    const oldestUptimeMs = this.#uptimeMs - COUNTED_MS;
    for (const [name, { seenAtUptimeMs, claims }] of this.#nodes) {
      if (seenAtUptimeMs < oldestUptimeMs) this.#nodes.delete(name);
      for (const [id, { atUptimeMs }] of claims) {
        if (atUptimeMs >= oldestUptimeMs) continue;
        claims.delete(id);
        this.#options.changed(id);
      }
      yield;
    }
  }

  #advanceClock(): void {
    const { now } = this.#options;
    this.#uptimeMs += Math.min(MAX_READ_GAP_MS, now() - this.#lastReadMs);
    this.#lastReadMs = now();
  }

  *#readPage(page: ClaimPage): QuotaJob {
    for (const [position, ageMs, entry] of page) {
      this.#position = position;
      this.#store(JSON.parse(entry), this.#uptimeMs - ageMs);
      yield;
    }
  }

  #isSilent({ seenAtUptimeMs }: OtherNode): boolean {
    return this.#uptimeMs - seenAtUptimeMs >= SILENT_MS;
  }

  #store([name, sequence, rows]: ClaimMessage, atUptimeMs: number): void {
    if (name === this.#options.name) return;
    const known = this.#nodes.get(name);
    // A message that timed out may reach the log after a newer one.
    if (sequence <= (known?.sequence ?? 0)) return;

    const claims: OtherNode["claims"] = known?.claims ?? new Map();
    this.#nodes.set(name, { sequence, seenAtUptimeMs: atUptimeMs, claims });
    for (const [id, share, envoys, measuredEnvoys, demand, waitingEnvoys] of rows) {
      claims.set(id, { share, envoys, measuredEnvoys, demand, waitingEnvoys, atUptimeMs });
      this.#options.changed(id);
    }
  }
}

function toRow([id, { share, envoys, measuredEnvoys, demand, waitingEnvoys }]: [
  string,
  Claim,
]): ClaimRow {
  return [id, share, envoys, measuredEnvoys, demand, waitingEnvoys];
}
