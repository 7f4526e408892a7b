// The rules by which a batch of overrides changes one key.
//
// A key has up to three layers, of which a batch edits the upper two:
//
//   override change   limits or a block, set at run time
//   plan change       the key's billing plan, set at run time
//   file entry        from the configuration file, or from an application's code
//
// As in the log of changes, a definition of null means that a layer is empty or is to be removed.

import { isDeepStrictEqual } from "node:util";
import {
  type Change,
  isBlockedInFileSince,
  isPlanOnly,
  type OverrideDefinition,
  untilOf,
} from "tidegate-control";
import type { Authorship } from "../../../node/changes/edits.ts";

export interface KeyLayers {
  readonly overrideChange: Change | undefined;
  readonly planChange: Change | undefined;
  readonly fileEntry: OverrideDefinition | null;
  /** Where `fileEntry` is written. */
  readonly source: "code" | "file";
}

export interface KeyDiff {
  readonly writes: readonly LayerWrite[];
  /** Why the key keeps its override against the request, such as "is from the code". */
  readonly conflict?: string;
}

interface LayerWrite {
  readonly kind: "plan" | "override";
  readonly value: OverrideDefinition | null;
}

/** Replaces an override from another author, or from the file, only if the request has a revision. */
export function diffLimitsOrBlock(
  value: OverrideDefinition | null,
  layers: KeyLayers,
  by: Authorship & { readonly revision: number | undefined },
  nowMs: number,
): KeyDiff {
  if (isAlreadySet(layers, value)) return { writes: [] };

  const isReviewed = by.revision !== undefined;
  const obstacle = findProtectedOverride(layers, by, nowMs);
  if (isReviewed || obstacle === undefined) return { writes: [{ kind: "override", value }] };

  const origin =
    obstacle === "file entry" ? describeSource(layers.source) : describeChange(obstacle);
  return { writes: [], conflict: `${origin}. To replace it, review it and pass its revision` };
}

function isAlreadySet(
  { fileEntry, overrideChange }: KeyLayers,
  value: OverrideDefinition | null,
): boolean {
  if (overrideChange?.after) return isDeepStrictEqual(overrideChange.after, value);
  // A removal cannot touch the file's entry, so it is complete if there is no change.
  return value === null || isDeepStrictEqual(fileEntry, value);
}

/** Returns the override in force, if this author may not replace it without a review. */
function findProtectedOverride(
  { fileEntry, overrideChange }: KeyLayers,
  by: Authorship,
  nowMs: number,
): Change | "file entry" | undefined {
  if (overrideChange !== undefined && !isHiddenByFileBlock(overrideChange, fileEntry, nowMs)) {
    return isReplaceableBy(overrideChange, by) ? undefined : overrideChange;
  }
  return fileEntry === null || isPlanOnly(fileEntry) ? undefined : "file entry";
}

/** A block that was written to the file after a change wins over that change. */
function isHiddenByFileBlock(
  change: Change,
  fileEntry: OverrideDefinition | null,
  nowMs: number,
): boolean {
  return (
    fileEntry !== null && isBlockedInFileSince(change, fileEntry) && untilOf(fileEntry) > nowMs
  );
}

/** Gives the key only a plan. A block, and limits from another author, stay on top of it. */
export function diffPlan(value: OverrideDefinition, layers: KeyLayers, by: Authorship): KeyDiff {
  const writes = removeOwnOverride(layers, by);
  const current = layers.planChange?.after ?? layers.fileEntry;
  if (!isDeepStrictEqual(current, value)) writes.push({ kind: "plan", value });
  return { writes };
}

/** Removes the key's plan, and the limits that this author gave it. */
export function diffRemoval(layers: KeyLayers, by: Authorship): KeyDiff {
  const { fileEntry, planChange, source } = layers;
  const writes = removeOwnOverride(layers, by);
  if (planChange !== undefined) writes.push({ kind: "plan", value: null });

  if (fileEntry === null) return { writes };
  return { writes, conflict: `${describeSource(source)}, and stays until you edit the ${source}` };
}

/** A key that gets a plan, or is removed, loses the limits that the batch's author gave it before. */
function removeOwnOverride({ overrideChange }: KeyLayers, by: Authorship): LayerWrite[] {
  const isOwn = overrideChange !== undefined && isReplaceableBy(overrideChange, by);
  return isOwn ? [{ kind: "override", value: null }] : [];
}

/** Authors may replace their own overrides without a review, but never a block. */
function isReplaceableBy({ author, caller, after }: Change, by: Authorship): boolean {
  return author === by.author && caller === by.caller && !(after as OverrideDefinition).blocked;
}

function describeChange({ author, summary, reason }: Change): string {
  return `was set by ${author}: ${summary} (${reason})`;
}

function describeSource(source: KeyLayers["source"]): string {
  return `is from the ${source === "code" ? "code" : "configuration file"}`;
}
