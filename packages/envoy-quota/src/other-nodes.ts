// This node's copy of the claims of all other nodes. It outlasts a log that loses its data.

import { type ClaimLog, type ClaimPage, PAGE_ENTRIES } from "./claim-log.ts";
import { type Claim, COUNTED_MS, emptyClaim } from "./divided-limit.ts";
import type { JobQueue, QuotaJob } from "./job-queue.ts";

/** After this long without a message, the demand of a node no longer counts. Its shares count until they expire. */
export const SILENT_MS = 1_000;

type ClaimRow = [id: string, ...claim: [number, number, number, number, number]];
type ClaimMessage = [node: string, sequence: number, rows: ClaimRow[]];

interface OtherNode {
  sequence: number;
  seenMs: number;
  readonly claims: Map<string, Claim & { readonly atMs: number }>;
}

export class OtherNodes {
  readonly #name: string;
  readonly #log: ClaimLog;
  readonly #now: () => number;
  readonly #nodes = new Map<string, OtherNode>();
  #sequence = 0;
  #position = 0;
  #readAtMs = 0;
  /** A clock that stops while the log is unavailable: the other nodes then renew shares without a message. */
  #logMs = 0;

  constructor(name: string, log: ClaimLog, now: () => number) {
    this.#name = name;
    this.#log = log;
    this.#now = now;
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

  /** Appends this node's claims, and reads all earlier ones. Calls `changed` for each limit with a new claim. */
  async exchange(
    claims: ReadonlyMap<string, Claim>,
    changed: (id: string) => void,
    jobs: JobQueue,
  ): Promise<void> {
    const rows = Array.from(claims, ([id, claim]): ClaimRow => {
      return [id, claim.share, claim.envoys, claim.measured, claim.demand, claim.waiting];
    });
    this.#sequence += 1;
    const message: ClaimMessage = [this.#name, this.#sequence, rows];
    for (let text = JSON.stringify(message); ; text = "") {
      const page = await this.#log(text, this.#position);
      this.#logMs += Math.min(SILENT_MS / 2, this.#now() - this.#readAtMs);
      this.#readAtMs = this.#now();
      await jobs.run(this.#read(page, changed));
      if (page.length < PAGE_ENTRIES) return;
    }
  }

  *#read(page: ClaimPage, changed: (id: string) => void): QuotaJob {
    for (const [position, ageMs, entry] of page) {
      this.#position = position;
      this.#store(JSON.parse(entry), this.#logMs - ageMs, changed);
      yield;
    }
  }

  *deleteExpired(changed: (id: string) => void): QuotaJob {
    const oldestMs = this.#logMs - COUNTED_MS;
    for (const [name, { seenMs, claims }] of this.#nodes) {
      if (seenMs < oldestMs) this.#nodes.delete(name);
      for (const [id, { atMs }] of claims) if (atMs < oldestMs && claims.delete(id)) changed(id);
      yield;
    }
  }

  #isSilent({ seenMs }: OtherNode): boolean {
    return this.#logMs - seenMs >= SILENT_MS;
  }

  #store([name, sequence, rows]: ClaimMessage, atMs: number, changed: (id: string) => void): void {
    const node = this.#nodes.get(name) ?? { sequence: 0, seenMs: 0, claims: new Map() };
    // A message that timed out may reach the log after a newer one.
    if (name === this.#name || sequence <= node.sequence) return;
    this.#nodes.set(name, Object.assign(node, { sequence, seenMs: atMs }));
    for (const [id, share, envoys, measured, demand, waiting] of rows) {
      node.claims.set(id, { share, envoys, measured, demand, waiting, atMs });
      changed(id);
    }
  }
}
