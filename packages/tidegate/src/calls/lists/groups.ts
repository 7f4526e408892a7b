// Divides the parts of a call into groups, and runs a command for each group.
//
// A part is one counter that the call touches: that of a policy, a unit and a key. A group is a set of parts that one
// store can change atomically. A call has several groups if its parts are in several stores or Redis Cluster slots.

import { groupBy } from "../../platform/es2024.ts";
import { type Awaitable, andThen } from "../../ports/awaitable.ts";
import { recordDecisions } from "../../ports/parts.ts";
import { type Command, type Group, type Outcome, SPLIT_AGAIN } from "../../ports/store.ts";

/** Runs a command for each group at once, and records the decisions in the parts. Returns each group's outcome. */
export function runInGroups(
  parts: Group,
  createCommand: (group: Group) => Command,
): Awaitable<Outcome[]> {
  return withGroups(parts, (groups) => {
    if (groups.length === 1) {
      const group = groups[0]!;
      return runGroup(group, createCommand(group));
    }

    const answers = groups.map(async (group) => runGroup(group, createCommand(group)));
    return Promise.all(answers).then((outcomes) => outcomes.flat());
  });
}

/**
 * Calls `run` with the groups of these parts. A store may discover only during that call that its server is sharded.
 * It then rejects with SPLIT_AGAIN, and we try once more with its new groups.
 */
export function withGroups(
  parts: Group,
  run: (groups: readonly Group[]) => Awaitable<Outcome[]>,
): Awaitable<Outcome[]> {
  const outcomes = run(splitIntoGroups(parts));
  const maySplitAgain = parts.length > 1 && "then" in outcomes;
  if (!maySplitAgain) return outcomes;

  return Promise.resolve(outcomes).catch(async (error) => {
    if (error !== SPLIT_AGAIN) throw error;
    return run(splitIntoGroups(parts));
  });
}

/** Divides parts by their store, and lets each store divide its own. There must be at least one part. */
export function splitIntoGroups(parts: Group): readonly Group[] {
  if (parts.length === 1) return [parts];

  const { store } = parts[0]!;
  if (parts.every((part) => part.store === store)) {
    return store.split?.(parts) ?? [parts];
  }

  const byStore = groupBy(parts, (part) => part.store);
  return [...byStore.values()].flatMap(splitIntoGroups);
}

/** Like runInGroups(), for a call that has only one group. */
export function runGroup(group: Group, command: Command): Awaitable<Outcome[]> {
  const { store } = group[0]!;
  return andThen(store.run(command), (outcome) => [recordDecisions(group, outcome)]);
}
