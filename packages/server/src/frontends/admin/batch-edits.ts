// Many overrides in one request, so that a billing system can keep plans in step. It may repeat the request, and never
// lifts a block by accident.

import { isDeepStrictEqual } from "node:util";
import { canonicalKey, invalid, show } from "tidegate/internal/options";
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

/** The size of a remembered request, besides its text. */
const OBJECT_BYTES = 1_000;

export interface Batch extends Authorship {
  readonly policy: string;
  readonly set?: readonly unknown[] | undefined;
  readonly remove?: readonly string[] | undefined;
  readonly revision: number | undefined;
}

/**
 * Returns the edits for the keys that differ. Adds those that must stay to `conflicts`.
 * @throws ProblemError or TidegateError if an item is invalid.
 */
export function* planEdits(
  { set = [], remove = [], ...by }: Batch,
  { log, policies }: { readonly log: ChangeLog; readonly policies: LivePolicies },
  nowMs: number,
  conflicts: BatchResult["conflicts"][number][],
): Steps<(Edit & Authorship)[]> {
  const edits: (Edit & Authorship)[] = [];
  const keys = new Set<string>();
  for (const [index, item] of [...set, ...remove].entries()) {
    yield;
    const path = index < set.length ? ["set", index] : ["remove", index - set.length];
    const wanted =
      index < set.length ? readBody(override, item, (inner) => [...path, ...inner]) : undefined;
    const key = wanted?.key ?? (item as string);
    if (keys.has(canonicalKey(key))) throw invalid({ path, wrong: `repeats the key ${show(key)}` });
    keys.add(canonicalKey(key));
    const table = policies.byName.get(by.policy)?.overrides;
    const value =
      wanted && untilOf(wanted) > nowMs ? defineOverride(table?.pin(wanted, path) ?? wanted) : null;
    const written = policies.inFile(by.policy, key) as OverrideDefinition | null;
    const editOf = (kind: "plan" | "override", given: typeof value) => ({
      kind,
      key,
      value: given,
      ...by,
      revision: by.revision ?? log.revision,
    });
    const plan = log.inForce(editOf("plan", null), nowMs);
    const other = log.inForce(editOf("override", null), nowMs);
    const isCode = policies.codeOf(by.policy) !== undefined;
    const keep = (reason: string) =>
      conflicts.push({ key, detail: `${subjectOf(editOf("override", null))} ${reason}.` });
    // Also if it has ended: that must not take the key's plan away.
    if (wanted !== undefined && !isPlanOnly(wanted)) {
      if (isDeepStrictEqual(other?.after ?? (value && written), value)) continue;
      const top =
        other && isBlockedSince(other, written) && untilOf(written!) > nowMs ? undefined : other;
      const isFree = top ? isOwn(top, by) : written === null || isPlanOnly(written);
      if (isFree || by.revision !== undefined) edits.push(editOf("override", value));
      else keep(`${describeOrigin(top, isCode)}. To replace it, review it and pass its revision`);
      continue;
    }
    // A key that gets a plan, or leaves, loses the limits that this author gave it before.
    if (other !== undefined && isOwn(other, by)) edits.push(editOf("override", null));
    if (value === null ? plan !== undefined : !isDeepStrictEqual(plan?.after ?? written, value))
      edits.push(editOf("plan", value));
    if (value === null && written !== null)
      keep(
        `${describeOrigin(undefined, isCode)}, and stays until you edit the ${isCode ? "code" : "file"}`,
      );
  }
  return edits;
}

/** Returns a batch in a form that takes little memory. Without its revision, it replaces no override of others. */
export function repeatable(batch: Batch, policies: LivePolicies): Omit<RecentBatch, "at"> {
  const json = new TextEncoder().encode(JSON.stringify({ ...batch, revision: undefined }));
  return {
    bytes: json.length + OBJECT_BYTES,
    buildEdits: (log, nowMs) =>
      planEdits(JSON.parse(new TextDecoder().decode(json)), { log, policies }, nowMs, []),
  };
}

export function repeatableRemoval(edit: Edit & Authorship): Omit<RecentBatch, "at"> {
  return {
    bytes: JSON.stringify(edit).length + OBJECT_BYTES,
    *buildEdits(log, nowMs) {
      yield;
      return log.inForce(edit, nowMs) ? [edit] : [];
    },
  };
}

/** A block is nobody's own. */
function isOwn({ author, caller, after }: Change, by: Authorship): boolean {
  return author === by.author && caller === by.caller && !(after as OverrideDefinition).blocked;
}

function describeOrigin(change: Change | undefined, isCode: boolean): string {
  return change
    ? `was set by ${change.author}: ${change.summary} (${change.reason})`
    : `is from the ${isCode ? "code" : "configuration file"}`;
}
