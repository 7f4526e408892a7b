// The primitive below check and reserve: takes parts, all or nothing.

import type { Awaitable } from "../../ports/awaitable.ts";
import { isPlainTake, recordDecisions } from "../../ports/parts.ts";
import type { CallPart, Group, Outcome, Part, TakeOptions } from "../../ports/store.ts";
import { inGroups, runOne } from "./groups.ts";
import { takeGroups } from "./take-groups.ts";

/** Takes all parts or none, and writes their decisions into them. Returns the outcome of each group. */
export function take(parts: CallPart[], options: TakeOptions): Awaitable<Outcome[]> {
  if (parts.length === 0) return [];
  // A record is stored with the first part. Sorting makes this the same part if a repeated call has another order.
  if (options.record !== undefined && !options.record.fresh) parts.sort(inOrder);
  const receiptUs = options.record?.ttlUs ?? 0;
  return inGroups(parts, (groups) => {
    if (groups.length === 1)
      return runOne(groups[0]!, { kind: "take", parts: groups[0]!, receiptUs, ...options });
    const known = isPlainTake(options) && takeNow(parts);
    return known ? [known] : takeGroups(parts, groups, options);
  });
}

/** Like a take without options, if the memory of one store can decide it. Memory has no slots, so it is atomic. */
export function takeNow(parts: Group): Outcome | undefined {
  const { store } = parts[0]!;
  const outcome = parts.every((part) => part.store === store) ? store.takeNow(parts) : undefined;
  return outcome && recordDecisions(parts, outcome);
}

/** Orders parts by policy and key. */
function inOrder(a: Part, b: Part): number {
  if (a.policy.name !== b.policy.name) return a.policy.name < b.policy.name ? -1 : 1;
  return a.key < b.key ? -1 : 1;
}
