// Turns a batch into edits. A batch is a request that sets and removes many overrides, so that a billing system can
// keep its customers' plans in step. It is safe to repeat, and never lifts a block by accident.
//
// A key has up to three layers, of which a batch edits the upper two:
//
//   override change   limits or a block, set at run time
//   plan change       the key's billing plan, set at run time
//   file entry        from the configuration file, or from an application's code
//
// As in the log of changes, a definition of null means that a layer is empty or is to be removed.

import { isDeepStrictEqual } from "node:util";
import type { OverrideOptions } from "tidegate";
import { canonicalKey, type FieldPath, invalid, show } from "tidegate/internal/options";
import {
  type Change,
  type ChangeLog,
  defineOverride,
  isBlockedInFileSince,
  isPlanOnly,
  type LivePolicies,
  type OverrideDefinition,
  untilOf,
} from "tidegate-control";
import type { Steps } from "tidegate-control/base";
import { override } from "tidegate-schema";
import { subjectOf } from "../../../node/changes/change-errors.ts";
import type { Authorship, Edit } from "../../../node/changes/edits.ts";
import type { BatchResult } from "../../../node/resources.ts";
import { readBody } from "./read-body.ts";

export interface Batch extends Authorship {
  readonly policy: string;
  readonly set?: readonly unknown[] | undefined;
  readonly remove?: readonly string[] | undefined;
  /** The revision of the log that the author has reviewed. With it, the batch may replace overrides of others. */
  readonly revision: number | undefined;
}

/** The state with which a batch is compared. */
interface Snapshot {
  readonly log: ChangeLog;
  readonly policies: LivePolicies;
  readonly nowMs: number;
}

export interface BatchDiff {
  readonly edits: (Edit & Authorship)[];
  /** The keys that keep an override against the request, with the reason. */
  readonly conflicts: BatchResult["conflicts"][number][];
}

/** An entry of `set` or `remove`. */
interface Item {
  readonly key: string;
  readonly path: FieldPath;
  /** Undefined for a removal. */
  readonly wanted: OverrideOptions | undefined;
}

/** What an item asks for. Each kind has its own rules. */
type Goal =
  | { readonly kind: "limits or block"; readonly value: OverrideDefinition | null }
  | { readonly kind: "plan"; readonly value: OverrideDefinition }
  | { readonly kind: "removal" };

/** The present layers of one key. */
interface KeyState {
  readonly fileEntry: OverrideDefinition | null;
  readonly planChange: Change | undefined;
  readonly overrideChange: Change | undefined;
  /** Where `fileEntry` is written. */
  readonly source: "code" | "file";
}

/** The new value of one layer. */
interface Write {
  readonly kind: "plan" | "override";
  readonly value: OverrideDefinition | null;
}

/** What to do with one key. */
interface KeyDiff {
  readonly writes: readonly Write[];
  /** Why the key keeps its override, such as "is from the code". */
  readonly conflict?: string;
}

/**
 * Returns the edits for the keys that differ from the request. It yields before each key.
 * @throws ProblemError or TidegateError if an item is invalid.
 */
export function* diffBatch(batch: Batch, snapshot: Snapshot): Steps<BatchDiff> {
  const { set = [], remove = [], ...common } = batch;
  const revision = batch.revision ?? snapshot.log.revision;
  const { edits, conflicts }: BatchDiff = { edits: [], conflicts: [] };
  const seenKeys = new Set<string>();

  for (const item of readItems(set, remove)) {
    yield;
    const { key, path } = item;
    if (seenKeys.has(canonicalKey(key)))
      throw invalid({ path, wrong: `repeats the key ${show(key)}` });
    seenKeys.add(canonicalKey(key));

    const { writes, conflict } = diffKey(item, batch, snapshot);
    for (const { kind, value } of writes) edits.push({ kind, key, value, ...common, revision });
    if (conflict !== undefined) {
      const subject = subjectOf({ kind: "override", policy: batch.policy, key });
      conflicts.push({ key, detail: `${subject} ${conflict}.` });
    }
  }
  return { edits, conflicts };
}

function* readItems(set: readonly unknown[], remove: readonly string[]): Generator<Item> {
  for (const [index, entry] of set.entries()) {
    const path = ["set", index];
    const wanted = readBody(override, entry, (inner) => [...path, ...inner]);
    yield { key: wanted.key, path, wanted };
  }
  for (const [index, key] of remove.entries()) {
    yield { key, path: ["remove", index], wanted: undefined };
  }
}

function diffKey(item: Item, batch: Batch, snapshot: Snapshot): KeyDiff {
  const goal = findGoal(item, batch, snapshot);
  const state = readKeyState(item, batch, snapshot);

  switch (goal.kind) {
    case "limits or block":
      return diffLimitsOrBlock(goal.value, state, batch, snapshot.nowMs);
    case "plan":
      return diffPlan(goal.value, state, batch);
    case "removal":
      return diffRemoval(state, batch);
  }
}

function findGoal({ wanted, path }: Item, { policy }: Batch, { policies, nowMs }: Snapshot): Goal {
  if (wanted === undefined) return { kind: "removal" };

  if (untilOf(wanted) > nowMs) {
    // Pinning ties each unnamed limit to the limit of the policy that it replaces.
    const pinned = policies.byName.get(policy)?.overrides.pin(wanted, path) ?? wanted;
    const value = defineOverride(pinned);
    return isPlanOnly(wanted) ? { kind: "plan", value } : { kind: "limits or block", value };
  }

  // An entry that has already ended counts as a removal. But ended limits must not take the key's plan away.
  return isPlanOnly(wanted) ? { kind: "removal" } : { kind: "limits or block", value: null };
}

function readKeyState(
  { key }: Item,
  { policy }: Batch,
  { log, policies, nowMs }: Snapshot,
): KeyState {
  return {
    fileEntry: policies.inFile(policy, key) as OverrideDefinition | null,
    planChange: log.inForce({ kind: "plan", policy, key }, nowMs),
    overrideChange: log.inForce({ kind: "override", policy, key }, nowMs),
    source: policies.publishedPolicyOf(policy) === undefined ? "file" : "code",
  };
}

/** Replaces an override from another author, or from the file, only if the request has a revision. */
function diffLimitsOrBlock(
  value: OverrideDefinition | null,
  state: KeyState,
  batch: Batch,
  nowMs: number,
): KeyDiff {
  if (hasOverride(state, value)) return { writes: [] };

  const isReviewed = batch.revision !== undefined;
  const obstacle = describeObstacle(state, batch, nowMs);
  if (isReviewed || obstacle === undefined) return { writes: [{ kind: "override", value }] };
  return { writes: [], conflict: `${obstacle}. To replace it, review it and pass its revision` };
}

function hasOverride(
  { fileEntry, overrideChange }: KeyState,
  value: OverrideDefinition | null,
): boolean {
  if (overrideChange?.after) return isDeepStrictEqual(overrideChange.after, value);
  // A removal cannot touch the file's entry, so it is complete if there is no change.
  return value === null || isDeepStrictEqual(fileEntry, value);
}

/** Says where the key's override is from, if the batch may not replace it without a review. */
function describeObstacle(
  { fileEntry, overrideChange, source }: KeyState,
  batch: Batch,
  nowMs: number,
): string | undefined {
  if (overrideChange !== undefined && !isOverruled(overrideChange, fileEntry, nowMs)) {
    return isReplaceableBy(overrideChange, batch) ? undefined : describeChange(overrideChange);
  }
  return fileEntry === null || isPlanOnly(fileEntry) ? undefined : describeSource(source);
}

/** A block that was written to the file after a change wins over that change. */
function isOverruled(change: Change, fileEntry: OverrideDefinition | null, nowMs: number): boolean {
  return (
    fileEntry !== null && isBlockedInFileSince(change, fileEntry) && untilOf(fileEntry) > nowMs
  );
}

function diffPlan(value: OverrideDefinition, state: KeyState, batch: Batch): KeyDiff {
  const writes = removeOwnOverride(state, batch);
  const current = state.planChange?.after ?? state.fileEntry;
  if (!isDeepStrictEqual(current, value)) writes.push({ kind: "plan", value });
  return { writes };
}

function diffRemoval(state: KeyState, batch: Batch): KeyDiff {
  const { fileEntry, planChange, source } = state;
  const writes = removeOwnOverride(state, batch);
  if (planChange !== undefined) writes.push({ kind: "plan", value: null });

  if (fileEntry === null) return { writes };
  return { writes, conflict: `${describeSource(source)}, and stays until you edit the ${source}` };
}

/** A key that gets a plan, or is removed, loses the limits that the batch's author gave it before. */
function removeOwnOverride({ overrideChange }: KeyState, batch: Batch): Write[] {
  const isOwn = overrideChange !== undefined && isReplaceableBy(overrideChange, batch);
  return isOwn ? [{ kind: "override", value: null }] : [];
}

/** Authors may replace their own overrides without a review, but never a block. */
function isReplaceableBy({ author, caller, after }: Change, by: Authorship): boolean {
  return author === by.author && caller === by.caller && !(after as OverrideDefinition).blocked;
}

function describeChange({ author, summary, reason }: Change): string {
  return `was set by ${author}: ${summary} (${reason})`;
}

function describeSource(source: KeyState["source"]): string {
  return `is from the ${source === "code" ? "code" : "configuration file"}`;
}
