// A node has a *gap* if it lacks counts that its peers no longer send. If all its peers have gaps too, it merges their
// stores into its own, one after another, and each key gets the highest of its counts. This file tracks how far that
// has got. state-transfer.ts runs the transfers.

import type { Differences } from "./apply-states.ts";
import type { PageClient } from "./page-client.ts";

/** A `gapCount` is the number of gaps that this node had found by some time. */
export class MergeProgress {
  /** The addresses of the peers that were merged while the number of gaps was `#gapCount`. */
  readonly #mergedPeers = new Set<string>();
  #gapCount = 0;
  /** Whether a peer had a higher count than ours for some key, and whether one had a lower count. */
  #hasHigher = false;
  #hasLower = false;

  /** Whether both sides had units that the other lacked. If only one did, the other was merely behind. */
  get hasLostUnits(): boolean {
    return this.#hasHigher && this.#hasLower;
  }

  includes(address: string): boolean {
    return this.#mergedPeers.has(address);
  }

  /** Whether at least one peer was merged, and no gap was found since. */
  isCurrent(gapCount: number): boolean {
    return this.#mergedPeers.size > 0 && this.#gapCount === gapCount;
  }

  /** After a new gap, all peers must be merged again. */
  restartIfOutdated(gapCount: number): void {
    if (this.#gapCount === gapCount) return;
    this.#mergedPeers.clear();
    this.#gapCount = gapCount;
  }

  recordPage({ hasHigher, hasLower }: Differences): void {
    this.#hasHigher ||= hasHigher;
    this.#hasLower ||= hasLower;
  }

  /** Records a finished transfer. It does not count if it began before the latest gap. */
  recordTransfer({ source, gapCount }: PageClient): void {
    if (gapCount === this.#gapCount) this.#mergedPeers.add(source.address);
  }

  clear(): void {
    this.#mergedPeers.clear();
    this.#hasHigher = false;
    this.#hasLower = false;
  }
}
