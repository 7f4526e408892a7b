// Finds the edits that turn one definition of a policy into another. For example, from [10 per minute, 500 per day] to
// [20 per minute, 500 per day], there is one edit: { from: 10 per minute, to: 20 per minute }.

import type { Limit } from "tidegate";
import { readPolicyIds } from "tidegate/internal/options";
import { applyEdits } from "./apply-edits.ts";
import type { PolicyDefinition } from "./definitions.ts";
import type { Edit, LimitEdit, PolicyEdits } from "./policy-edits.ts";
import { areEqual, asStored, indexOfLimit, split } from "./split-policy.ts";

export function editsBetween(before: PolicyDefinition, after: PolicyDefinition): PolicyEdits {
  const old = split(before);
  const next = split(after);
  const edits: Edit[] = [];

  for (const plan of new Set([...old.limitsByPlan.keys(), ...next.limitsByPlan.keys()])) {
    edits.push(...diffLimits(plan, old.limitsByPlan.get(plan), next.limitsByPlan.get(plan)));
  }
  for (const option of Object.keys({ ...old.options, ...next.options })) {
    const from = old.options[option];
    const to = next.options[option];
    if (!areEqual(from, to)) edits.push({ option, from, to });
  }

  // The edits so far yield the right limits, but perhaps in another order.
  const edited = split(applyEdits(before, { edits }).definition);
  for (const [plan, order] of next.limitsByPlan) {
    if (!areEqual(edited.limitsByPlan.get(plan), order)) edits.push({ plan, order });
  }
  return asStored({ edits, ids: readPolicyIds(before) });
}

/** @param before undefined if the plan is new. */
function diffLimits(
  plan: string | undefined,
  before: readonly Limit[] | undefined,
  after: readonly Limit[] = [],
): LimitEdit[] {
  // Pair each limit that is gone with the new one that has its id. Those that stay in `added` have no predecessor.
  const added = without(after, before ?? []);
  const pairs: { from: Limit; to: Limit | undefined }[] = [];
  for (const from of without(before ?? [], after)) {
    const index = indexOfLimit(added, from);
    pairs.push({ from, to: added[index] });
    if (index >= 0) added.splice(index, 1);
  }

  // Treat one removal plus one addition as a single limit whose period or name has changed.
  const [removal, ...otherRemovals] = pairs.filter(({ to }) => to === undefined);
  const isOneForOne = otherRemovals.length === 0 && added.length === 1;
  if (removal !== undefined && isOneForOne) removal.to = added.pop();

  const addsPlan = before === undefined ? true : undefined;
  return [
    ...pairs.map(({ from, to }) => ({ plan, from, to })),
    ...added.map((to): LimitEdit => ({ plan, to, addsPlan })),
  ];
}

function without(list: readonly Limit[], others: readonly Limit[]): Limit[] {
  return list.filter((limit) => !others.some((other) => areEqual(limit, other)));
}
