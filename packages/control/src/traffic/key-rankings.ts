// Selects the top keys of a tally, which is the traffic of one policy in some period: to store them, or to show them.

import type { KeyTally, PolicyTally } from "./tally.ts";

/** How many keys a tally keeps in the history: the most denied ones, and those that used the most units. */
export const TALLY_KEYS = { denied: 600, used: 10 };
/** The maximum number of keys across all policies. More would rarely fit into a step of the history. */
export const MAX_KEYS = 3_000;

/**
 * Keeps the keys with the highest scores, and subtracts the next score from them. Otherwise ten seconds of a new key
 * could never displace an hour of an old one. Source: Agarwal et al., "Mergeable summaries", 2012.
 * For example, keeping two of the scores 9, 5 and 3 leaves 6 and 2.
 */
export function trimKeys(tally: PolicyTally, max: typeof TALLY_KEYS): PolicyTally {
  const denied = tally.keys
    .filter((key) => key.denied > 0 || key.shadowDenied)
    .sort((a, b) => b.denialScore - a.denialScore || b.denied - a.denied);
  const used = tally.keys
    .filter((key) => key.units > 0)
    .sort((a, b) => b.useScore - a.useScore || b.units - a.units);
  const kept = new Set([...denied.slice(0, max.denied), ...used.slice(0, max.used)]);

  const bestDroppedUse = used[max.used]?.useScore ?? 0;
  const bestDroppedDenials = denied[max.denied]?.denialScore ?? 0;
  const keys = Array.from(kept, (keyTally) => ({
    ...keyTally,
    useScore: Math.max(0, keyTally.useScore - bestDroppedUse),
    denialScore: Math.max(0, keyTally.denialScore - bestDroppedDenials),
  }));
  return { ...tally, keys };
}

/** The counts by which keys are ranked. */
export const RANKINGS = ["denied", "units", "shadowDenied"] as const;
export type KeyCountName = (typeof RANKINGS)[number];

const SHOWN_KEYS = 20;

/** Returns the keys with the highest count of a kind, and none whose count is 0. */
export function highestKeys(
  { keys }: PolicyTally,
  kind: KeyCountName,
  max = SHOWN_KEYS,
): KeyTally[] {
  const countOf = (keyTally: KeyTally) => keyTally[kind] ?? 0;
  return keys
    .filter((keyTally) => countOf(keyTally) !== 0)
    .sort((a, b) => countOf(b) - countOf(a) || (a.key < b.key ? -1 : 1))
    .slice(0, max);
}
