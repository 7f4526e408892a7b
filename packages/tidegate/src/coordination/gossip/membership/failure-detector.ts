// Judges which nodes are running. There are no heartbeats: a node is unreachable if our copy of its counts is too old.
// Counts carry their age, so no clocks are compared. Each run of a node, from start to stop, has its own `NodeState`.
// Only the latest run at an address matters, and the others are obsolete.
//
// All times are in microseconds of the steady clock.

import type { NodeState } from "../counts/node-state.ts";
import type { Replica } from "../replication/replica.ts";

export interface FailureDetectorOptions {
  readonly replica: Replica;
  /** A node of this region is unreachable if its counts are older than this. */
  readonly unreachableAfterUs: number;
  /** The same for other regions. */
  readonly farUnreachableAfterUs: number;
}

export class FailureDetector {
  readonly #options: FailureDetectorOptions;
  /** A peer's silence is measured from this time at the earliest, because this process was not running before it. */
  #listeningSince: number;
  #judgedAt: number;

  constructor(options: FailureDetectorOptions, now: number) {
    this.#options = options;
    this.#listeningSince = now;
    this.#judgedAt = now;
  }

  /** Writes the `liveness` of all runs of the other nodes, and returns the latest run at each of their addresses. */
  judgeAll(now: number, isOwnAddress: (address: string) => boolean): Map<string, NodeState> {
    const { replica, unreachableAfterUs } = this.#options;

    const wasPaused = now - this.#judgedAt > unreachableAfterUs / 2;
    if (wasPaused) {
      this.#listeningSince = now;
    }
    this.#judgedAt = now;

    const latestRuns = new Map<string, NodeState>();
    for (const node of replica.nodes()) {
      if (node === replica.own) continue;
      node.liveness.isUnreachable = this.#isSilentTooLong(node, now);

      const isOwnEarlierRun = isOwnAddress(node.address);
      const latestSoFar = latestRuns.get(node.address);
      const isLatest =
        !isOwnEarlierRun && (latestSoFar === undefined || isLaterRun(node, latestSoFar));
      node.liveness.isObsolete = node.hasLeft || !isLatest;
      if (isLatest) {
        if (latestSoFar !== undefined) latestSoFar.liveness.isObsolete = true;
        latestRuns.set(node.address, node);
      }
    }
    return latestRuns;
  }

  /** Whether a node was last judged unreachable, but recent counts of it have arrived since. */
  hasReturned(node: NodeState, now: number): boolean {
    return node.liveness.isUnreachable && !this.#isSilentTooLong(node, now);
  }

  /** Returns the silence after which a node of a region is unreachable. */
  timeoutUsFor(region: string): number {
    const { replica, unreachableAfterUs, farUnreachableAfterUs } = this.#options;
    return region === replica.own.region ? unreachableAfterUs : farUnreachableAfterUs;
  }

  #isSilentTooLong(node: NodeState, now: number): boolean {
    // A pause of this process excuses the silence of a reachable node, but does not revive an unreachable one.
    const silentSince = node.liveness.isUnreachable
      ? node.asOf
      : Math.max(node.asOf, this.#listeningSince);
    return now - silentSince > this.timeoutUsFor(node.region);
  }
}

/** Of two runs at one address, a live one is later than one that has left. Otherwise the more recent counts decide. */
function isLaterRun(node: NodeState, other: NodeState): boolean {
  if (node.hasLeft !== other.hasLeft) {
    const running = node.hasLeft ? other : node;
    if (!running.liveness.isUnreachable) return running === node;
  }
  return node.asOf > other.asOf;
}
