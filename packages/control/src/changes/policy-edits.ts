// A change of a policy is stored as its difference from the file or the code. So a later deployment can still change
// every setting that the operator has not edited. This file has the stored form; diff-policies.ts creates it, and
// apply-edits.ts applies it.
//
// Limits are matched by their unit and their id, which follows from their name or their period. In all edits, `plan`
// is undefined for the standard limits of the policy.

import type { Limit } from "tidegate";
import { describeLimit, followId, type PolicyIds, readPolicyIds } from "tidegate/internal/options";
import type { PolicyDefinition } from "./definitions.ts";

/** Without `from`, it adds a limit. Without `to`, it removes one. */
export interface LimitEdit {
  readonly plan?: string | undefined;
  readonly from?: Limit | undefined;
  readonly to?: Limit | undefined;
  /** Whether the plan is new. Otherwise the edit has no effect once the file drops the plan. */
  readonly addsPlan?: true | undefined;
}

/** Sets an option other than `limits` and `plans`. Without `to`, it restores the default. */
export interface OptionEdit {
  readonly option: string;
  readonly from?: unknown;
  readonly to?: unknown;
}

/** Sorts limits, and changes none of them. */
export interface OrderEdit {
  readonly plan?: string | undefined;
  readonly order: readonly Limit[];
}

export type Edit = LimitEdit | OptionEdit | OrderEdit;

export interface PolicyEdits {
  readonly edits: readonly Edit[];
  /** The ids of the definition that was edited. */
  readonly ids?: PolicyIds | undefined;
}

/** Returns the ids of the limits that a policy and its plans no longer have, not even under another id. */
export function removedIds(before: PolicyDefinition, after: PolicyDefinition): string[] {
  const oldIds = readPolicyIds(before);
  const newIds = readPolicyIds(after);
  const remaining = listIds(newIds);
  return listIds(oldIds).filter((id) => {
    const [successor] = followId(id, oldIds, newIds);
    return successor === undefined || !remaining.includes(successor);
  });
}

function listIds(ids: PolicyIds): string[] {
  return Object.values(ids).flatMap((list) => list.map(([id]) => id));
}

export function summarizeEdits({ edits }: PolicyEdits): string {
  return edits.map(summarizeEdit).join("; ") || "no difference";
}

function summarizeEdit(edit: Edit): string {
  if ("option" in edit) return `${edit.option}: ${JSON.stringify(edit.to) ?? "the default"}`;
  if ("order" in edit) return "another order of limits";

  const prefix = edit.plan === undefined ? "" : `plan ${edit.plan}: `;
  const [from, to] = [edit.from, edit.to].map((limit) => limit && describeLimit(limit));
  if (to === undefined) return `${prefix}removes ${from}`;
  return from === undefined ? `${prefix}adds ${to}` : `${prefix}${to} instead of ${from}`;
}
