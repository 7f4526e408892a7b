// The form in which the definitions of policies are compared and edited.

import { isDeepStrictEqual } from "node:util";
import type { Limit } from "tidegate";
import { readLimitId, validateLimit } from "tidegate/internal/options";
import type { PolicyDefinition } from "./definitions.ts";

export interface SplitPolicy {
  /** The standard limits are under `undefined`. */
  readonly limitsByPlan: Map<string | undefined, readonly Limit[]>;
  readonly options: Record<string, unknown>;
}

export function split({ limits, plans = {}, ...options }: PolicyDefinition): SplitPolicy {
  const lists = [[undefined, limits] as const, ...Object.entries(plans)];
  // validateLimit() turns a limit with a burst into its two buckets, which is how the admin API receives it.
  const limitsByPlan = new Map(lists.map(([plan, list]) => [plan, list.flatMap(validateLimit)]));
  return { limitsByPlan, options };
}

/** Returns the index of the limit with the same id and unit, or -1. */
export function indexOfLimit(
  list: readonly Limit[],
  limit: Limit,
  id = readLimitId(limit),
): number {
  return list.findIndex((other) => readLimitId(other) === id && other.unit === limit.unit);
}

/** Drops undefined properties, so that options from code compare equal to options that were stored as JSON. */
export function asStored<Value>(value: Value): Value {
  return value ? JSON.parse(JSON.stringify(value)) : value;
}

export function areEqual(a: unknown, b: unknown): boolean {
  return isDeepStrictEqual(asStored(a), asStored(b));
}
