// Compaction goes by age, but a log of writes goes by version. Checkpoints translate between the two: if a node had the
// version 40 at 12:00 and 55 at 12:01, then all writes up to 40 are from 12:00 or earlier.

import type { NodeState } from "../counts/node-state.ts";

/** Checkpoints pile up while a peer is unreachable. Beyond this number, a new one replaces the newest. */
const MAX_CHECKPOINTS = 64;

/** A node's version, and a time by which it had arrived. */
interface Checkpoint {
  readonly version: number;
  readonly at: number;
}

export class Checkpoints {
  /** The oldest first. */
  readonly #list: Checkpoint[] = [];

  /** Records the present version of a node, if it has new writes. */
  record({ version, lowWatermark }: NodeState, now: number): void {
    const hasNewWrites = version > (this.#list.at(-1)?.version ?? lowWatermark);
    if (!hasNewWrites) return;

    if (this.#list.length === MAX_CHECKPOINTS) this.#list.pop();
    this.#list.push({ version, at: now });
  }

  /** Removes the checkpoints up to a time, and returns the version of the last one. */
  takeUntil(time: number): number | undefined {
    const count = this.#list.findLastIndex(({ at }) => at <= time) + 1;
    return this.#list.splice(0, count).at(-1)?.version;
  }
}
