// Durations that grow with the interval. Each has a minimum, because a short interval does not shorten the pauses of a
// process or of the network.

interface Span {
  readonly rounds: number;
  readonly minMs: number;
}

/** Demand is averaged over this time. Counts need about as many rounds to reach a hundred nodes. */
export const HORIZON: Span = { rounds: 4, minMs: 500 };

/**
 * A key is over its limit for this time after a denial, and its remaining units are spread over the same time. That is
 * two horizons, so that the nodes see the effect of a correction before it is complete.
 */
export const OVER_LIMIT: Span = { rounds: 8, minMs: 1_000 };

/** A peer is unreachable if its counts are this old: twice the time that they need in a large cluster. */
export const UNREACHABLE_AFTER: Span = { rounds: 8, minMs: 1_000 };

/** How long a node with few keys keeps an idle register, so that a peer that restarts needs no state transfer. */
export const RETENTION: Span = { rounds: 10, minMs: 30_000 };

export function spanUs({ rounds, minMs }: Span, intervalMs: number): number {
  return 1_000 * Math.max(rounds * intervalMs, minMs);
}
