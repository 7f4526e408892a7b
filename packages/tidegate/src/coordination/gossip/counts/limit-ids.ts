// The ids of the limits that the levels and windows of a register belong to. During a deployment, the reader of a
// register may have other limits than its writer, or another order.

import { type CompiledLimit, isBucket } from "../../../algorithms/dispatch.ts";
import { storedIdOf } from "../../../algorithms/state/stored-rules.ts";
import { memoize } from "../../../platform/memoize.ts";

export interface LimitIds {
  /** The wire format: the ids separated by spaces, with "#" before the id of each window limit. */
  readonly text: string;
  readonly levels: readonly string[];
  readonly windows: readonly string[];
}

const MAX_CACHED = 1_000;
/** Registers with the same limits share one object. */
const byText = new Map<string, LimitIds>();

export function parseLimitIds(text: string): LimitIds {
  if (!byText.has(text)) {
    if (byText.size >= MAX_CACHED) byText.clear();
    const levels = text.split(" ");
    byText.set(text, { text, levels, windows: levels.filter((id) => id.startsWith("#")) });
  }
  return byText.get(text)!;
}

export const NO_IDS = parseLimitIds("");

export const limitIdsOf = memoize((limits: readonly CompiledLimit[]): LimitIds => {
  const ids = limits.map((limit) => (isBucket(limit) ? "" : "#") + storedIdOf(limit));
  return parseLimitIds(ids.join(" "));
});

/**
 * Returns the index of `limits[index]` in a register's levels or windows, or -1. If the writer and the reader each have
 * a single limit, the two match whatever their ids.
 */
export function findLimit(
  ids: LimitIds,
  list: "levels" | "windows",
  limits: readonly CompiledLimit[],
  index: number,
): number {
  if (limits.length === 1 && ids.levels.length === 1) return 0;
  return ids[list].indexOf(limitIdsOf(limits).levels[index]!);
}
