// Replicas of the log of operators' changes, and changes for them. Each change blocks or unblocks a key. Most keys
// are single letters, so block("ab") makes two changes.

import { fc } from "tidegate-test-support/fast-check";
import type { SavedChanges } from "../../../server/src/node/changes/saved-changes.ts";
import { createLogLines, createManualTimers } from "../../../server/test/service-support.ts";
import { type Change, inOrder } from "../../src/changes/change.ts";
import type { ChangeLog } from "../../src/changes/change-log.ts";
import { HeapBudget } from "../../src/changes/heap-budget.ts";
import { Problems } from "../../src/changes/problems.ts";
import { SharedLog } from "../../src/changes/shared-log.ts";
import { SharedClock } from "../../src/cluster/shared-clock.ts";

/** Room for about ten changes. Beyond that, the log is compacted: old history is dropped, and changes in force stay. */
export const HISTORY_BYTES = 4_000;
/** A number of changes that overfills the history. */
export const MORE_THAN_FIT = 40;

let lastId = 0;
let lastMs = 1_000;

/** Returns an update with one change for each key, which sets or removes its block. */
export function changeBlocks(kind: "set" | "remove", keys: Iterable<string>) {
  const isSet = kind === "set";
  return function* (log: ChangeLog) {
    yield;
    lastMs += 10;
    const at = log.nextTime(lastMs);
    return Array.from(keys, (key, index): Change => {
      lastId += 1;
      const target = { kind: "override", policy: "api", key } as const;
      const origin = { id: String(lastId), author: "", caller: "", reason: "", summary: "", at };
      const values = {
        before: null,
        after: isSet ? { blocked: true } : null,
        wasSet: false,
        isSet,
      };
      const order = { revision: log.revision + index + 1, replaces: log.latest(target)?.id };
      return { ...target, ...origin, ...values, ...order };
    });
  };
}

export const block = (keys: Iterable<string>) => changeBlocks("set", keys);
export const unblock = (keys: Iterable<string>) => changeBlocks("remove", keys);

/** Returns a replica with a short history, and the keys that it has `blocked`. */
export function createReplica(file?: SavedChanges, saved?: ChangeLog, heap = new HeapBudget()) {
  const timers = createManualTimers();
  const problems = new Problems(createLogLines(), timers);
  /** Built only from the calls of `changed`, as the policies in force are. */
  const blocked = new Set<string>();
  const changed = async (added: readonly Change[], dropped: readonly Change[]) => {
    for (const change of [...added, ...dropped]) {
      if (replica.log.latest(change)?.isSet) blocked.add(change.key!);
      else blocked.delete(change.key!);
    }
  };
  const replica: SharedLog = new SharedLog(
    {
      file,
      timers,
      sharedClock: new SharedClock(timers),
      problems,
      changed,
      heap,
      historyBytes: HISTORY_BYTES,
      gracePolls: 1,
    },
    saved,
  );
  return Object.assign(replica, { blocked });
}

/** Returns the keys of all changes in order, as one string. */
export const keysOf = (log: ChangeLog) =>
  log.changes
    .toSorted(inOrder)
    .map(({ key }) => key)
    .join("");

export type Replica = ReturnType<typeof createReplica>;

/** Lets the replicas catch up in turn. With several rounds, a change can travel through others. */
export async function catchUpAll(replicas: readonly Replica[], { rounds = 1 } = {}) {
  for (let round = 0; round < rounds; round += 1) {
    for (const replica of replicas) await replica.catchUp();
  }
}

/** A step of a random run on three nodes. Each test gives "fault" its own meaning. */
export interface Step {
  kind: "set" | "remove" | "read" | "fault";
  node: number;
  keys: string[];
}

export const anySteps: fc.Arbitrary<Step[]> = fc.array(
  fc.record({
    kind: fc.constantFrom("set", "set", "remove", "remove", "read", "fault"),
    node: fc.nat(2),
    keys: fc.uniqueArray(fc.constantFrom(..."abcdefghijkl"), { minLength: 1 }),
  }),
  { maxLength: 40, size: "max" },
);
