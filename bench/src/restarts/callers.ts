// Sends requests to the nodes that are ready, and counts the answers for each key.

import { encodeBatch, readAllowed, readRemaining } from "../grpc/messages.ts";
import type { Node } from "./node.ts";

/** Units per key and month. No key reaches it, so every request changes a count. */
export const QUOTA = 1_000;
export const PER_SECOND = 3_000;
const BATCH_MS = 10;
const MAX_IN_A_CALL = 500;
/** A prime, so that the requests visit each key once in a round. */
const STRIDE = 7_919;

export class Callers {
  /** The allowed requests of each key. */
  readonly allowed: Uint16Array;
  /** The requests of each key that got no answer. A node may have counted them. */
  readonly unanswered: Uint16Array;
  readonly #nodes: readonly Node[];
  readonly #keys: number;
  #sent = 0;
  #calls = 0;

  constructor(nodes: readonly Node[], keys: number) {
    this.#nodes = nodes;
    this.#keys = keys;
    this.allowed = new Uint16Array(keys);
    this.unanswered = new Uint16Array(keys);
  }

  /** Uses each key once. */
  async fill(): Promise<void> {
    while (this.#sent < this.#keys) await this.#call(MAX_IN_A_CALL);
  }

  /** Sends requests until `work` has ended. Resolves when no call is in flight. */
  async sendDuring(work: () => Promise<void>): Promise<void> {
    const calls: Promise<void>[] = [];
    const size = (PER_SECOND * BATCH_MS) / 1_000;
    const timer = setInterval(() => calls.push(this.#call(size)), BATCH_MS);
    await work().finally(() => clearInterval(timer));
    await Promise.all(calls);
  }

  /** Returns the used units of each key, according to a node. */
  async read(node: Node): Promise<number[]> {
    const used: number[] = [];
    while (used.length < this.#keys) {
      const length = Math.min(MAX_IN_A_CALL, this.#keys - used.length);
      const names = Array.from({ length }, (_, at) => nameOf(used.length + at));
      const answer = await node.ask(encodeBatch("quota", names, 0));
      used.push(...readRemaining(answer).map((remaining) => QUOTA - remaining));
    }
    return used;
  }

  async #call(size: number): Promise<void> {
    const ready = this.#nodes.filter(({ isReady }) => isReady);
    if (ready.length === 0) return;
    const keys = Array.from({ length: size }, (_, at) => ((this.#sent + at) * STRIDE) % this.#keys);
    this.#sent += size;
    this.#calls += 1;
    const node = ready[this.#calls % ready.length]!;
    const answer = await node.ask(encodeBatch("quota", keys.map(nameOf))).catch(() => undefined);
    const outcomes = new Uint8Array(size);
    if (answer !== undefined) readAllowed(answer, outcomes, 0);
    for (const [at, key] of keys.entries()) {
      if (answer === undefined) this.unanswered[key]! += 1;
      else this.allowed[key]! += outcomes[at]!;
    }
  }
}

function nameOf(key: number): string {
  return `user:${10_000_000 + key}`;
}
