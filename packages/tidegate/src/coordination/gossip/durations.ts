// The durations of gossip. Nodes exchange counts in rounds, one in each `interval`, so these durations are multiples of
// a round. Each has a minimum, because a short interval does not shorten the pauses of a process or of the network.

interface Duration {
  readonly rounds: number;
  readonly minMs: number;
}

/** About the time that a count needs to reach a hundred nodes. The rate of a key's requests is averaged over it. */
export const HORIZON: Duration = { rounds: 4, minMs: 500 };

/**
 * A key is over its limit for this time after a denial, and its remaining units are spread over the same time. That is
 * two horizons, so that the nodes see the effect of a correction before it is complete.
 */
export const OVER_LIMIT: Duration = { rounds: 8, minMs: 1_000 };

/** A peer is unreachable if its counts are this old: twice the time that they need in a large cluster. */
export const UNREACHABLE_AFTER: Duration = { rounds: 8, minMs: 1_000 };

/** How long a node with few keys keeps idle totals, so that a peer that restarts needs no full state transfer. */
export const RETENTION: Duration = { rounds: 10, minMs: 30_000 };

export function durationUs({ rounds, minMs }: Duration, intervalMs: number): number {
  return 1_000 * Math.max(rounds * intervalMs, minMs);
}
