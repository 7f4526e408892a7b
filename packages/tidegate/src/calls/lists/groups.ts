// Runs commands for the parts of a call. A store changes a group of parts atomically; a call has several groups if its
// parts are in several stores, or in several slots of a Cluster.

import { groupBy } from "../../platform/es2024.ts";
import { type Awaitable, andThen } from "../../ports/awaitable.ts";
import { recordDecisions } from "../../ports/parts.ts";
import { type Command, type Group, type Outcome, SPLIT_AGAIN } from "../../ports/store.ts";

/** Divides parts into groups, and calls `run` with them. Repeats that if a store finds its shards only then. */
export function inGroups(
  parts: Group,
  run: (groups: readonly Group[]) => Awaitable<Outcome[]>,
): Awaitable<Outcome[]> {
  const outcomes = run(splitIntoGroups(parts));
  if (parts.length === 1 || !("then" in outcomes)) return outcomes;
  return Promise.resolve(outcomes).catch(async (error) => {
    if (error !== SPLIT_AGAIN) throw error;
    return run(splitIntoGroups(parts));
  });
}

export function splitIntoGroups(parts: Group): readonly Group[] {
  const { store } = parts[0]!;
  if (parts.length === 1) return [parts];
  if (parts.every((part) => part.store === store)) return store.split?.(parts) ?? [parts];
  return [...groupBy(parts, (part) => part.store).values()].flatMap(splitIntoGroups);
}

export function runAll(parts: Group, commandOf: (parts: Group) => Command): Awaitable<Outcome[]> {
  return inGroups(parts, (groups) => {
    if (groups.length === 1) return runOne(groups[0]!, commandOf(groups[0]!));
    const outcomes = groups.map(async (group) => runOne(group, commandOf(group)));
    return Promise.all(outcomes).then((all) => all.flat());
  });
}

/** Runs a command for parts that one store changes atomically, and writes the decisions into them. */
export function runOne(parts: Group, command: Command): Awaitable<Outcome[]> {
  return andThen(parts[0]!.store.run(command), (outcome) => [recordDecisions(parts, outcome)]);
}
