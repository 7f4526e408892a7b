// A lift is the change by which an operator's "unblock" ends a block that the configuration file has for a key. It
// leaves the rest of the key's entry. Its value is `{ blocked: false }`, with the `until` of that block.
//
// It must never lift a later block, even one that is written in the same words. So it is "spent" once a node has loaded
// a file without that block, or an operator has blocked the key for good again. The service's spent-lifts.ts then
// removes it from the log at once.
//
// During a rollout, that removal would block the key again on the nodes that still have the old file. So it has a grace
// period, which applies only to a policy that was loaded before the removal.

import type { OverrideOptions } from "tidegate";
import { canonicalKey } from "tidegate/internal/options";
import { toMs } from "../base/dates.ts";
import { type Change, endOf } from "./change.ts";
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
  const last = log.latest({ kind: "lift", policy: target.policy, key: target.key });
  if (last === undefined) return undefined;

  const isInGrace = graceEndOf(last, target.file) > nowMs;
  const lift = isInGrace ? log.find(last.replaces ?? "") : last;
  return lift && endOf(lift) > nowMs && matchesBlock(lift, target) ? lift : undefined;
}

/** Returns the time until which a policy keeps the lift that a change has removed; 0 if it does not keep it. */
export function graceEndOf({ at, graceUntil }: Change, file: FilePolicy | undefined): number {
  const wasLoadedBefore = file?.loadedAt !== undefined && file.loadedAt < at;
  return wasLoadedBefore && graceUntil !== undefined ? toMs(graceUntil) : 0;
}

export interface SpentLift {
  readonly lift: Change;
  readonly cause: "left-file" | "blocked-again";
}

/**
 * Returns a key's lift, if it is spent.
 * @param loadedAt when the node loaded its file. An older file may only lack the block because a rollout is under way.
 */
export function findSpentLift(
  log: ChangeLog,
  target: KeyInFile,
  { loadedAt, nowMs }: { loadedAt: string; nowMs: number },
): SpentLift | undefined {
  const { policy, key } = target;
  const lift = log.inForce({ kind: "lift", policy, key }, nowMs);
  if (lift === undefined) return undefined;

  const isBlockedAgain = log
    .layersOf({ kind: "override", policy, key }, nowMs)
    .some((layer) => layer.at > lift.at && isStandingBlock(layer));
  if (isBlockedAgain) return { lift, cause: "blocked-again" };

  const hasLeftFile = lift.at < loadedAt && !matchesBlock(lift, target);
  return hasLeftFile ? { lift, cause: "left-file" } : undefined;
}

function matchesBlock({ after }: Change, target: KeyInFile): boolean {
  const entry = findBlockedEntry(target);
  return entry !== undefined && untilOf(entry) === untilOf(after as OverrideDefinition);
}

function isStandingBlock({ after }: Change): boolean {
  return isBlock(after) && (after as OverrideDefinition).until === undefined;
}
