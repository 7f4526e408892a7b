// Matches the limits of a peer with ours. For each key, a peer reports the level of every limit (the percentage in
// use), and the counts of every limit that has windows. During a deployment, it may have other limits than this node,
// or another order. So the report names its limits by id.

import { type CompiledLimit, isBucket } from "../../../algorithms/dispatch.ts";
import { storedIdOf } from "../../../algorithms/state/stored-rules.ts";
import { memoize } from "../../../platform/memoize.ts";

export interface LimitIds {
  /** The wire format: the ids separated by spaces, with WINDOW_PREFIX before each limit that has windows. */
  readonly text: string;
  /** The ids of all limits, in the order of the reported levels. */
  readonly levels: readonly string[];
  /** The ids of the limits that have windows, in the order of the reported windows. */
  readonly windows: readonly string[];
}

const WINDOW_PREFIX = "#";

/** Lets all keys with the same limits share one object. It is bounded, because the strings come from messages. */
const cache = new Map<string, LimitIds>();
const MAX_CACHED = 1_000;

export const NO_IDS = parseLimitIds("");

export const limitIdsOf = memoize((limits: readonly CompiledLimit[]): LimitIds => {
  const ids = limits.map((limit) => (isBucket(limit) ? "" : WINDOW_PREFIX) + storedIdOf(limit));
  return parseLimitIds(ids.join(" "));
});

export function parseLimitIds(text: string): LimitIds {
  const cached = cache.get(text);
  if (cached !== undefined) return cached;

  const levels = text.split(" ");
  const ids = { text, levels, windows: levels.filter((id) => id.startsWith(WINDOW_PREFIX)) };
  if (cache.size >= MAX_CACHED) {
    cache.clear();
  }
  cache.set(text, ids);
  return ids;
}

/**
 * Returns the position of our limit `limits[index]` in the levels or windows that a peer has reported, or -1. If both
 * nodes have a single limit, the two match whatever their ids.
 */
export function findLimit(
  reported: LimitIds,
  list: "levels" | "windows",
  limits: readonly CompiledLimit[],
  index: number,
): number {
  if (limits.length === 1 && reported.levels.length === 1) return 0;

  const id = limitIdsOf(limits).levels[index]!;
  return reported[list].indexOf(id);
}
