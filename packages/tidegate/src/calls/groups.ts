// Runs commands for the parts of a call. A store changes a group of parts atomically; a call has several groups if its
// parts are in several stores, or in several slots of a Cluster.

import { noteDecisions } from "../ports/parts.ts";
import { type Command, type Group, type Outcome, SPLIT_AGAIN } from "../ports/store.ts";
import { type Eventual, onceThere } from "./call-context.ts";

/**
 * Divides parts into groups, and calls `run` with them. Repeats that if a store finds its shards only then.
 * @param isPlain see Store.split().
 */
export function inGroups(
  parts: Group,
  run: (groups: readonly Group[]) => Eventual<Outcome[]>,
  isPlain = false,
): Eventual<Outcome[]> {
  if (parts.length === 0) return [];
  const outcomes = run(groupsOf(parts, isPlain));
  if (parts.length === 1 || !("then" in outcomes)) return outcomes;
  return Promise.resolve(outcomes).catch((error) => {
    if (error !== SPLIT_AGAIN) throw error;
    return run(groupsOf(parts)) as Outcome[];
  });
}

export function groupsOf(parts: Group, isPlain = false): readonly Group[] {
  const { store } = parts[0]!;
  if (parts.length === 1) return [parts];
  if (parts.every((part) => part.store === store)) return store.split(parts, isPlain) as Group[];
  return [...Map.groupBy(parts, (part) => part.store).values()].flatMap((own) => groupsOf(own));
}

/** Runs a command for each group, and writes the decisions into the parts. */
export function runAll(
  groups: readonly Group[],
  commandOf: (parts: Group) => Command,
): Eventual<Outcome[]> {
  if (groups.length === 1) return runOne(groups[0]!, commandOf(groups[0]!));
  return Promise.all(groups.map(async (group) => runOne(group, commandOf(group)))).then((all) =>
    all.flat(),
  );
}

export function runOne(parts: Group, command: Command): Eventual<Outcome[]> {
  return onceThere(parts[0]!.store.run(command), (outcome) => [noteDecisions(parts, outcome)]);
}
