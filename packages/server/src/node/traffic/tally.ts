// The traffic of a policy in some period, as the history keeps it. Tallies can be added in any order.

import { estimateOf } from "./distinct-keys.ts";
import type { KeyDenials } from "./top-keys.ts";

/** The most keys of a tally, by denials and by units. */
export const TALLY_KEYS = { denied: 20, used: 10 };
/** Callers may name their own limits, so the names are bounded. */
export const MAX_LIMIT_NAMES = 16;
export const OTHER_LIMITS = "(other)";

export interface KeyTally {
  readonly key: string;
  readonly units: number;
  readonly allowed: number;
  readonly denied: number;
  /** Absent if 0, to save bytes. */
  readonly shadowDenied?: number | undefined;
  /** The units and the denials of both kinds, less what `trimKeys` has subtracted. */
  readonly useScore: number;
  readonly denialScore: number;
  /** The recorder sets `sinceMs`. */
  readonly denials?: (KeyDenials & { readonly sinceMs: number }) | undefined;
}

export interface PolicyTally {
  readonly policy: string;
  readonly allowed: number;
  readonly denied: number;
  readonly degraded: number;
  readonly candidateDenied: number;
  readonly shadowDenied?: number;
  readonly deniedBy: readonly (readonly [limitName: string, count: number])[];
  /** See DistinctKeys.smallSketch(). Empty for a policy without details. */
  readonly sketch: string;
  readonly keys: readonly KeyTally[];
}

export function groupBy<Item>(items: readonly Item[], nameOf: (item: Item) => string): Item[][] {
  return [...Map.groupBy(items, nameOf).values()];
}

export function sumOf<Item>(items: readonly Item[], count: (item: Item) => number): number {
  return items.reduce((sum, item) => sum + count(item), 0);
}

/** Adds up tallies of one policy, oldest first. */
export function addTallies(all: readonly PolicyTally[]): PolicyTally {
  if (all.length === 1) return all[0]!;
  const deniedBy = new Map<string, number>();
  for (const [own, count] of all.flatMap((one) => one.deniedBy)) {
    const name = deniedBy.has(own) || deniedBy.size < MAX_LIMIT_NAMES ? own : OTHER_LIMITS;
    deniedBy.set(name, (deniedBy.get(name) ?? 0) + count);
  }
  const registers: number[] = [];
  for (const { sketch } of all) {
    for (let index = 0; index < sketch.length; index += 1)
      registers[index] = Math.max(registers[index] ?? 0, sketch.charCodeAt(index));
  }
  const keys = all.flatMap((one) => one.keys);
  return {
    policy: all[0]!.policy,
    allowed: sumOf(all, (one) => one.allowed),
    denied: sumOf(all, (one) => one.denied),
    degraded: sumOf(all, (one) => one.degraded),
    candidateDenied: sumOf(all, (one) => one.candidateDenied),
    shadowDenied: sumOf(all, (one) => one.shadowDenied ?? 0),
    deniedBy: [...deniedBy],
    sketch: String.fromCharCode(...registers),
    keys: groupBy(keys, (one) => one.key).map((same) => same.reduce(addKeys)),
  };
}

export function addKeys(a: KeyTally, b: KeyTally): KeyTally {
  let denials = a.denials ?? b.denials;
  if (a.denials && b.denials) {
    const [most, least] = a.denials.lead > b.denials.lead ? [a, b] : [b, a];
    const { limitName, lead } = most.denials!;
    const sign = limitName === least.denials!.limitName ? 1 : -1;
    const sinceMs = Math.min(a.denials.sinceMs, b.denials.sinceMs);
    const { cost } = b.denials.limitName === limitName ? b.denials : a.denials;
    denials = { limitName, lead: lead + sign * least.denials!.lead, cost, sinceMs };
  }
  return {
    key: a.key,
    units: a.units + b.units,
    allowed: a.allowed + b.allowed,
    denied: a.denied + b.denied,
    shadowDenied: (a.shadowDenied ?? 0) + (b.shadowDenied ?? 0) || undefined,
    useScore: a.useScore + b.useScore,
    denialScore: a.denialScore + b.denialScore,
    denials,
  };
}

/**
 * Keeps the keys with the highest scores, and subtracts the next score from them. Otherwise ten seconds of a new key
 * could never displace an hour of an old one. Source: Agarwal et al., "Mergeable summaries", 2012.
 */
export function trimKeys(tally: PolicyTally, most: typeof TALLY_KEYS): PolicyTally {
  const denied = tally.keys
    .filter((one) => one.denied > 0 || one.shadowDenied)
    .sort((a, b) => b.denialScore - a.denialScore || b.denied - a.denied);
  const used = tally.keys.toSorted((a, b) => b.useScore - a.useScore || b.units - a.units);
  const kept = new Set([...denied.slice(0, most.denied), ...used.slice(0, most.used)]);
  const keys = Array.from(kept, (one) => ({
    ...one,
    useScore: Math.max(0, one.useScore - (used[most.used]?.useScore ?? 0)),
    denialScore: Math.max(0, one.denialScore - (denied[most.denied]?.denialScore ?? 0)),
  }));
  return { ...tally, keys };
}

export function distinctKeysOf({ sketch }: Pick<PolicyTally, "sketch">): number {
  return sketch === "" ? 0 : estimateOf(Buffer.from(sketch, "latin1").map((code) => code - 48));
}
