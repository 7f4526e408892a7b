// A lift is the change by which an operator's "unblock" ends a block that the configuration file has for a key. It
// leaves the rest of the key's entry. Its value is `{ blocked: false }`, with the `until` of that block.
//
// It must never lift a later block, even one that is written in the same words. So it is "spent" once the node has
// loaded a file without that block, or an operator has blocked the key for good again. A spent lift has no effect on
// this node, even while Redis is down, and the service's spent-lifts.ts removes it from the log.

import type { OverrideOptions } from "tidegate";
import { canonicalKey } from "tidegate/internal/options";
import type { Change } from "./change.ts";
import type { ChangeLog } from "./change-log.ts";
import { type OverrideDefinition, untilOf } from "./definitions.ts";
import { type FilePolicy, isFromApplication } from "./file-policies.ts";
import { isBlock } from "./layers.ts";

interface KeyInFile {
  readonly policy: string;
  readonly key: string;
  readonly file: FilePolicy | undefined;
}

/** Returns the file's entry for a key, if it has a block. Blocks in an application's code cannot be lifted. */
export function findBlockedEntry({ file, key }: KeyInFile): OverrideOptions | undefined {
  if (isFromApplication(file)) return undefined;
  const entry = file?.overrides.get(canonicalKey(key));
  return entry?.blocked ? entry : undefined;
}

/** Returns the change that lifts the file's block of a key, if there is one. */
export function findLift(log: ChangeLog, target: KeyInFile, nowMs: number): Change | undefined {
  const lift = log.inForce({ kind: "lift", policy: target.policy, key: target.key }, nowMs);
  if (lift === undefined || log.spentLifts.has(lift)) return undefined;
  return matchesBlock(lift, target) ? lift : undefined;
}

/**
 * Adds a key's lift to the log's `spentLifts`, if it is spent.
 * @param loadedAt when the node loaded its file. An older file may only lack the block because a rollout is under way.
 */
export function markLiftIfSpent(
  log: ChangeLog,
  target: KeyInFile,
  { loadedAt, nowMs }: { loadedAt: string; nowMs: number },
): void {
  const { policy, key, file } = target;
  const lift = log.inForce({ kind: "lift", policy, key }, nowMs);
  if (lift === undefined || file === undefined || isFromApplication(file)) return;

  const hasLeftFile = lift.at < loadedAt && !matchesBlock(lift, target);
  const isBlockedAgain = log
    .layersOf({ kind: "override", policy, key }, nowMs)
    .some((layer) => layer.at > lift.at && isStandingBlock(layer));
  if (hasLeftFile || isBlockedAgain) log.spentLifts.add(lift);
}

function matchesBlock({ after }: Change, target: KeyInFile): boolean {
  const entry = findBlockedEntry(target);
  return entry !== undefined && untilOf(entry) === untilOf(after as OverrideDefinition);
}

function isStandingBlock({ after }: Change): boolean {
  return isBlock(after) && (after as OverrideDefinition).until === undefined;
}
