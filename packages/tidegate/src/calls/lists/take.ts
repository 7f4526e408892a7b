// The primitive below check and reserve: take the cost of all parts of a call, or of none. A part is one counter that
// the call touches: that of a policy, a unit and a key. A group is a set of parts that one store changes atomically.
//
// Takes are on the path of checks. For speed, they write each decision into its part instead of building a result.

import { type Awaitable, andThen, awaitAll } from "../../ports/awaitable.ts";
import { isPlainTake, mayBeRecorded, recordDecisions } from "../../ports/parts.ts";
import type { CallPart, Group, Outcome, Part, TakeOptions } from "../../ports/store.ts";
import { splitAndRun } from "./groups.ts";
import { takeGroups } from "./take-groups.ts";

/** Takes all parts or none, and returns the outcome of each group that was asked. It may sort `parts`. */
export function take(parts: CallPart[], options: TakeOptions): Awaitable<Outcome[]> {
  if (parts.length === 0) return [];

  // The answer under a caller's id is recorded with the first part. A retry must find it there, even if it lists its
  // requests in another order.
  if (mayBeRecorded(options)) parts.sort(byPolicyAndKey);

  return splitAndRun(parts, (groups) => {
    if (groups.length === 1) {
      const group = groups[0]!;
      const receiptUs = options.record?.ttlUs ?? 0;
      const answer = group[0]!.store.run({ kind: "take", parts: group, receiptUs, ...options });
      return andThen(answer, (outcome) => [recordDecisions(group, outcome)]);
    }

    // Several groups may need a rollback. We avoid that if this node's memory can decide, as from a cached denial.
    const outcome = isPlainTake(options) ? takeNow(parts) : undefined;
    return outcome === undefined ? takeGroups(parts, groups, options) : [outcome];
  });
}

/** Like take() without options, if the memory of one store can decide. Otherwise it returns undefined. */
export function takeNow(parts: Group): Outcome | undefined {
  const { store } = parts[0]!;
  if (!parts.every((part) => part.store === store)) return undefined;

  const outcome = store.takeNow(parts);
  if (outcome !== undefined) recordDecisions(parts, outcome);
  return outcome;
}

/** A dry run: writes into each part the decision that a check would get, and takes nothing. Returns the parts. */
export function peekParts(parts: readonly CallPart[]): Awaitable<CallPart[]> {
  const peek = (part: CallPart) =>
    andThen(part.store.peek(part), (decision) => {
      part.decision = decision;
      return part;
    });
  return awaitAll(parts.map(peek));
}

function byPolicyAndKey(a: Part, b: Part): number {
  if (a.policy.name !== b.policy.name) return a.policy.name < b.policy.name ? -1 : 1;
  return a.key < b.key ? -1 : 1;
}
