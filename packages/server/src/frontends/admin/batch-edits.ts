// Plans a batch: a request that sets and removes many overrides, so that a billing system can keep plans in step. The
// request is safe to repeat, and never lifts a block by accident.
//
// A key has up to three layers: its entry in the file (or in an application's code), a change of the kind "plan", and
// on top a change of the kind "override", which has limits or a block. A batch edits only the last two.

import { isDeepStrictEqual } from "node:util";
import type { OverrideOptions } from "tidegate";
import { canonicalKey, type FieldPath, invalid, show } from "tidegate/internal/options";
import {
  type Change,
  type ChangeLog,
  defineOverride,
  isBlockedSince,
  isPlanOnly,
  type LivePolicies,
  type OverrideDefinition,
  untilOf,
} from "tidegate-control";
import type { Steps } from "tidegate-control/base";
import { override } from "tidegate-schema";
import { type Authorship, type Edit, subjectOf } from "../../node/changes/edits.ts";
import type { RecentBatch } from "../../node/changes/recent-batches.ts";
import type { BatchResult } from "../../node/resources.ts";
import { readBody } from "./request-bodies.ts";

/** The memory of a remembered request, besides its text. */
const OBJECT_BYTES = 1_000;

export interface Batch extends Authorship {
  readonly policy: string;
  readonly set?: readonly unknown[] | undefined;
  readonly remove?: readonly string[] | undefined;
  readonly revision: number | undefined;
}

type AuthoredEdit = Edit & Authorship;

/** The state against which a batch is planned. */
interface Snapshot {
  readonly log: ChangeLog;
  readonly policies: LivePolicies;
  readonly nowMs: number;
}

interface BatchPlan {
  readonly edits: AuthoredEdit[];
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

/** The present layers of one key. */
interface KeyState {
  readonly fileEntry: OverrideDefinition | null;
  readonly planChange: Change | undefined;
  readonly overrideChange: Change | undefined;
  readonly source: "code" | "file";
}

/** What to do with one key: the new value of each layer that changes, where null removes the layer. */
interface KeyPlan {
  readonly writes: {
    readonly kind: "plan" | "override";
    readonly value: OverrideDefinition | null;
  }[];
  /** Why the key keeps its override. It completes a sentence that begins with that override. */
  readonly conflict?: string;
}

/**
 * Returns the edits for the keys that differ from the request. It yields before each key.
 * @throws ProblemError or TidegateError if an item is invalid.
 */
export function* planBatch(batch: Batch, snapshot: Snapshot): Steps<BatchPlan> {
  const { set = [], remove = [], ...common } = batch;
  const revision = batch.revision ?? snapshot.log.revision;
  const { edits, conflicts }: BatchPlan = { edits: [], conflicts: [] };
  const seenKeys = new Set<string>();

  for (const item of readItems(set, remove)) {
    yield;
    const { key, path } = item;
    if (seenKeys.has(canonicalKey(key)))
      throw invalid({ path, wrong: `repeats the key ${show(key)}` });
    seenKeys.add(canonicalKey(key));

    const { writes, conflict } = planKey(item, batch, snapshot);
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

function planKey(
  { key, path, wanted }: Item,
  batch: Batch,
  { log, policies, nowMs }: Snapshot,
): KeyPlan {
  const { policy } = batch;

  // An override that has already ended counts as a removal.
  let value: OverrideDefinition | null = null;
  if (wanted !== undefined && untilOf(wanted) > nowMs) {
    value = defineOverride(policies.byName.get(policy)?.overrides.pin(wanted, path) ?? wanted);
  }

  const state: KeyState = {
    fileEntry: policies.inFile(policy, key) as OverrideDefinition | null,
    planChange: log.inForce({ kind: "plan", policy, key }, nowMs),
    overrideChange: log.inForce({ kind: "override", policy, key }, nowMs),
    source: policies.codeOf(policy) === undefined ? "file" : "code",
  };

  // This tests `wanted` and not `value`, because limits that have ended must not take the key's plan away.
  const setsTopLayer = wanted !== undefined && !isPlanOnly(wanted);
  return setsTopLayer
    ? planLimitsOrBlock(value, state, batch, nowMs)
    : planPlanOrRemoval(value, state, batch);
}

/** Replaces an override from another author, or from the file, only if the request has a revision. */
function planLimitsOrBlock(
  value: OverrideDefinition | null,
  { fileEntry, overrideChange, source }: KeyState,
  batch: Batch,
  nowMs: number,
): KeyPlan {
  // A removal cannot touch the file's entry, so it is complete if there is no change.
  const current = overrideChange?.after ?? (value === null ? null : fileEntry);
  if (isDeepStrictEqual(current, value)) return { writes: [] };

  // A block that was written to the file after the change wins over that change.
  const isBlockedByFile =
    overrideChange !== undefined &&
    fileEntry !== null &&
    isBlockedSince(overrideChange, fileEntry) &&
    untilOf(fileEntry) > nowMs;
  const winningChange = isBlockedByFile ? undefined : overrideChange;

  const isReplaceable = winningChange
    ? isReplaceableBy(winningChange, batch)
    : fileEntry === null || isPlanOnly(fileEntry);
  if (isReplaceable || batch.revision !== undefined)
    return { writes: [{ kind: "override", value }] };

  const origin = winningChange ? describeChange(winningChange) : describeSource(source);
  return { writes: [], conflict: `${origin}. To replace it, review it and pass its revision` };
}

function planPlanOrRemoval(
  value: OverrideDefinition | null,
  { fileEntry, planChange, overrideChange, source }: KeyState,
  batch: Batch,
): KeyPlan {
  const writes: KeyPlan["writes"] = [];

  // A key that gets a plan, or is removed, loses the limits that this author gave it before.
  if (overrideChange !== undefined && isReplaceableBy(overrideChange, batch)) {
    writes.push({ kind: "override", value: null });
  }

  const isPlanRight =
    value === null
      ? planChange === undefined
      : isDeepStrictEqual(planChange?.after ?? fileEntry, value);
  if (!isPlanRight) writes.push({ kind: "plan", value });

  if (value === null && fileEntry !== null) {
    return {
      writes,
      conflict: `${describeSource(source)}, and stays until you edit the ${source}`,
    };
  }
  return { writes };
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

/**
 * Returns a batch in a compact form, for the node to repeat if an earlier change of its keys arrives late. The revision
 * is dropped, so that the repeat replaces no override of another author.
 */
export function repeatableBatch(batch: Batch, policies: LivePolicies): Omit<RecentBatch, "at"> {
  const json = new TextEncoder().encode(JSON.stringify({ ...batch, revision: undefined }));
  return {
    bytes: json.length + OBJECT_BYTES,
    *buildEdits(log, nowMs) {
      const restored: Batch = JSON.parse(new TextDecoder().decode(json));
      const { edits } = yield* planBatch(restored, { log, policies, nowMs });
      return edits;
    },
  };
}

/** A single removal is repeated like a batch of one. */
export function repeatableRemoval(edit: AuthoredEdit): Omit<RecentBatch, "at"> {
  return {
    bytes: JSON.stringify(edit).length + OBJECT_BYTES,
    *buildEdits(log, nowMs) {
      yield;
      return log.inForce(edit, nowMs) ? [edit] : [];
    },
  };
}
