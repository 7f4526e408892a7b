// Sums up the records of all peers in the view of the cluster, on which decisions and compaction depend: how many nodes
// there are, how many are reachable, and up to which time their counts have arrived.
//
// All times are in microseconds of the steady clock.

import type { ClusterView, GroupView } from "../counts/node-context.ts";
import { NEVER, type Replica } from "../replication/replica.ts";
import type { FailureDetector } from "./failure-detector.ts";
import { isReachable, NOT_SEEN, type PeerRecord } from "./peer-record.ts";

interface SummaryOptions {
  /** The view to update. */
  readonly cluster: ClusterView;
  readonly replica: Replica;
  /** The silence after which a peer in this region counts as unreachable. */
  readonly unreachableAfterUs: number;
}

export class ClusterSummary {
  readonly #options: SummaryOptions;
  readonly #detector: FailureDetector;

  constructor(options: SummaryOptions, detector: FailureDetector) {
    this.#options = options;
    this.#detector = detector;
  }

  /** Updates the numbers of the whole cluster, and of this node's region. */
  updateGroups(peers: readonly PeerRecord[]): void {
    const { cluster, replica } = this.#options;
    // A node that was never seen may be in this region.
    const inOwnRegion = peers.filter(({ region, instance }) => {
      return region === replica.own.region || instance === NOT_SEEN;
    });
    Object.assign(cluster, summarize(peers, cluster));
    Object.assign(cluster.ownRegion, summarize(inOwnRegion, cluster));
  }

  /**
   * Updates `stableAsOf`: the time up to which all nodes have all counts, so that older writes are safe to compact.
   * Each node reports the time up to which it has them itself, its `caughtUpUntil`. If ours is 10 s, and two peers
   * report 9 s and 7 s, the writes before 7 s are stable.
   */
  updateStability(peers: readonly PeerRecord[], now: number): void {
    const { replica, cluster } = this.#options;
    if (!this.#isCatchingUp(now)) {
      // A peer's `asOf` is the time up to which we have its counts.
      replica.own.raiseCaughtUpUntil(Math.min(oldestAsOf(peers), now));
    }

    const reports = peers.map((peer) => this.#trustedReportOf(peer));
    cluster.stableAsOf = Math.min(replica.own.caughtUpUntil, ...reports);
  }

  /** After an incomplete answer, more counts are due. We expect them for as long as a peer may be silent. */
  #isCatchingUp(now: number): boolean {
    const { replica, unreachableAfterUs } = this.#options;
    return now - replica.catchUp.lastTruncatedAt <= unreachableAfterUs;
  }

  /** Returns a peer's `caughtUpUntil`. Soon after it has appeared, that may be from before it had met this node. */
  #trustedReportOf({ caughtUpUntil, since, region }: PeerRecord): number {
    const knowsUsAfter = since + this.#detector.timeoutUsFor(region);
    return caughtUpUntil > knowsUsAfter ? caughtUpUntil : NEVER;
  }
}

/** Describes the group of these peers and this node. Until this node has joined, all of them count as reachable. */
function summarize(peers: readonly PeerRecord[], { hasJoined }: ClusterView): GroupView {
  const reachable = peers.filter(isReachable);
  return {
    nodes: 1 + peers.length,
    reachable: 1 + (hasJoined ? reachable.length : peers.length),
    reachableAsOf: oldestAsOf(reachable),
    allAsOf: oldestAsOf(peers),
  };
}

function oldestAsOf(peers: readonly PeerRecord[]): number {
  return peers.reduce((min, { asOf }) => Math.min(min, asOf), Number.POSITIVE_INFINITY);
}
