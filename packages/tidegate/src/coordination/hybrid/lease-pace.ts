// Fits the size of a lease, and the pause after a short grant, to the limit. Both would otherwise starve a small one:
// units that wait on one node are missing on the others, and units that wait in the store are lost when the bucket is
// full or the window ends. docs/design/leases.md has the reasons.

import type { Policy } from "../../policy/policy.ts";

/** A lease request covers at most the demand in this share of the shortest span, or of the rest of a window. */
const HORIZON_SHARE = 0.2;
/** Spare units cover at most this share of the rest of a window, because the demand may drop. */
const SPARE_SHARE = 0.5;
/**
 * A node may always lease this share of the remaining units without harming others, so large limits keep long leases.
 */
const HARMLESS_SHARE = 0.01;
/** A busy sliding window has few free units at any time. A node wants at most this share, except in a flood. */
const SLIDING_SHARE = 1 / 8;
/** A key counts as flooded if at least this share of its requests exceed its limit. */
const FLOODED_SHARE = 1 / 3;
/** A pause lasts at most this share of the shortest span, and of the rest of a window. */
const PAUSE_OF_SPAN = 1 / 8;
const PAUSE_OF_REST = 1 / 3;
/** From this excess on, a key soon spends the units that a bucket has gained in a whole pause. */
const CATCHING_UP_SHARE = 1 / 16;

/** A key, as one node sees it. */
export interface KeyOutlook {
  readonly policy: Policy;
  /** Units that the store had left at its last answer; the whole limit before the first. */
  readonly remaining: number;
  /** Microseconds until the first window ends; Infinity for buckets. */
  readonly windowLeftUs: number;
  /** The share of the key's requests that exceed its limit. */
  readonly excess: number;
}

/** Returns the shortest window of a policy, or the time that its quickest bucket takes to fill. */
export function shortestSpanUs({ limits }: Policy): number {
  return limits.reduce((min, { windowUs }) => Math.min(min, windowUs), Number.POSITIVE_INFINITY);
}

/** Returns the shortest window of a policy; Infinity if it has only buckets. */
export function shortestWindowUs({ limits }: Policy): number {
  const windows = limits.filter(({ algorithm }) => algorithm !== "token-bucket");
  return Math.min(...windows.map(({ windowUs }) => windowUs));
}

/** Returns the most units that a node may want ahead of need, at a demand of `perSecond`. */
export function maxAhead(outlook: KeyOutlook, perSecond: number): number {
  const { policy, remaining, windowLeftUs, excess } = outlook;
  const spanS = Math.min(shortestSpanUs(policy), windowLeftUs) / 1e6;
  const units = Math.max(perSecond * spanS * HORIZON_SHARE, remaining * HARMLESS_SHARE);
  const isSliding = policy.limits.some(({ algorithm }) => algorithm === "sliding-window");
  if (!isSliding || excess >= FLOODED_SHARE) return units;
  return Math.min(units, remaining * SLIDING_SHARE);
}

/**
 * Returns the cap on spare units beyond the request. A bucket needs no cap, since it refills while they are held.
 */
export function maxSpare({ remaining, windowLeftUs }: KeyOutlook, perSecond: number): number {
  return Math.max((perSecond * windowLeftUs * SPARE_SHARE) / 1e6, remaining * HARMLESS_SHARE);
}

/**
 * Returns for how long a node may deny a key although the store may have units. Only a key that sends too much takes
 * those units later, so a key without an excess gets no pause.
 */
export function maxPauseUs({ policy, windowLeftUs, excess }: KeyOutlook): number {
  if (excess === 0) return 0;
  return Math.min(
    shortestSpanUs(policy) * PAUSE_OF_SPAN * Math.min(excess / CATCHING_UP_SHARE, 1),
    windowLeftUs * PAUSE_OF_REST * excess,
  );
}
