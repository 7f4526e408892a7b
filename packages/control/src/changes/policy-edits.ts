// A change of a policy is stored as its difference from the file or the code. So a later deployment can still change
// every setting that the operator has not edited.

import { isDeepStrictEqual } from "node:util";
import type { Limit } from "tidegate";
import {
  describeLimit,
  followId,
  type PolicyIds,
  readLimitId,
  readPolicyIds,
  validateLimit,
} from "tidegate/internal/options";
import type { PolicyDefinition } from "./definitions.ts";

/** Without `from`, it adds a limit. Without `to`, it removes one. */
interface LimitEdit {
  readonly plan?: string | undefined;
  readonly from?: Limit | undefined;
  readonly to?: Limit | undefined;
  /** Without it, the plan must exist. */
  readonly addsPlan?: true | undefined;
}

interface OptionEdit {
  readonly option: string;
  readonly from?: unknown;
  readonly to?: unknown;
}

/** Sorts limits, and changes none of them. */
interface OrderEdit {
  readonly plan?: string | undefined;
  readonly order: readonly Limit[];
}

export interface PolicyEdits {
  readonly edits: readonly (LimitEdit | OptionEdit | OrderEdit)[];
  /** The ids of the definition that was edited. */
  readonly ids?: PolicyIds | undefined;
}

/** Drops undefined properties, so that options from code compare equal to options that were stored as JSON. */
const asStored = <Value>(value: Value): Value => value && JSON.parse(JSON.stringify(value));
const areEqual = (a: unknown, b: unknown) => isDeepStrictEqual(asStored(a), asStored(b));

function split({ limits, plans = {}, ...options }: PolicyDefinition) {
  const all = [[undefined, limits] as const, ...Object.entries(plans)];
  // The admin API receives a burst as its two buckets.
  const lists = new Map(all.map(([plan, list]) => [plan, list.flatMap(validateLimit)]));
  return { lists, options: options as Record<string, unknown> };
}

/** Returns the index of the limit with the same id and unit, or -1. */
function indexOfLimit(list: readonly Limit[], limit: Limit, id = readLimitId(limit)): number {
  return list.findIndex((other) => readLimitId(other) === id && other.unit === limit.unit);
}

/** Returns the ids of the limits that a policy and its plans no longer have, not even under another id. */
export function removedIds(before: PolicyDefinition, after: PolicyDefinition): string[] {
  const [old, next] = [readPolicyIds(before), readPolicyIds(after)];
  const listIds = (ids: PolicyIds) => Object.values(ids).flatMap((list) => list.map(([id]) => id));
  return listIds(old).filter((id) => !listIds(next).includes(followId(id, old, next)[0]!));
}

export function editsBetween(before: PolicyDefinition, after: PolicyDefinition): PolicyEdits {
  const [old, next] = [split(before), split(after)];
  const edits: (LimitEdit | OptionEdit | OrderEdit)[] = [];
  const without = (list: readonly Limit[] = [], others: readonly Limit[] = []) =>
    list.filter((limit) => !others.some((other) => areEqual(limit, other)));
  for (const plan of new Set([...old.lists.keys(), ...next.lists.keys()])) {
    const added = without(next.lists.get(plan), old.lists.get(plan));
    const pairs = without(old.lists.get(plan), next.lists.get(plan)).map((from) => {
      const index = indexOfLimit(added, from);
      return { from, to: index < 0 ? undefined : added.splice(index, 1)[0] };
    });
    const removed = pairs.filter(({ to }) => to === undefined);
    // Treat one removal plus one addition as a single limit whose period or name has changed.
    if (removed.length === 1 && added.length === 1) removed[0]!.to = added.pop();
    for (const { from, to } of pairs) edits.push({ plan, from, to });
    for (const to of added) edits.push({ plan, to, addsPlan: !old.lists.has(plan) || undefined });
  }
  for (const option of Object.keys({ ...old.options, ...next.options })) {
    const [from, to] = [old.options[option], next.options[option]];
    if (!areEqual(from, to)) edits.push({ option, from, to });
  }
  const edited = split(applyEdits(before, { edits }).definition).lists;
  for (const [plan, order] of next.lists)
    if (!areEqual(edited.get(plan), order)) edits.push({ plan, order });
  return asStored({ edits, ids: readPolicyIds(before) });
}

/**
 * Returns the edited definition. `missing` lists the edits whose limit no longer exists. `hides` is true if an edit
 * replaces a value that has changed since the edit was made.
 */
export function applyEdits(written: PolicyDefinition, { edits, ids = {} }: PolicyEdits) {
  const { lists, options } = split(written);
  const unedited = new Map(lists);
  const present = readPolicyIds(written);
  const missing: LimitEdit[] = [];
  let hides = false;
  for (const edit of edits) {
    if ("option" in edit) {
      const { option, from, to } = edit;
      hides ||= !areEqual(options[option], from) && !areEqual(options[option], to);
      if (to === undefined) delete options[option];
      else options[option] = to;
      continue;
    }
    if ("order" in edit) {
      const sorted = lists
        .get(edit.plan)
        ?.toSorted((a, b) => indexOfLimit(edit.order, a) - indexOfLimit(edit.order, b));
      lists.set(edit.plan, sorted ?? []);
      continue;
    }
    const { plan, from, to, addsPlan } = edit;
    const [list = [], candidates = []] = [lists.get(plan), unedited.get(plan)];
    // The file already contains the result of this edit.
    if (candidates.some((limit) => areEqual(limit, to))) continue;
    // If the file now has a limit with the same id as an added one, the added one replaces it.
    const [id] = from ? followId(readLimitId(from), ids, present, plan ?? "") : [];
    const found = list.indexOf(candidates[indexOfLimit(candidates, from ?? to!, id)]!);
    const index = from || found >= 0 ? found : list.length;
    if (index >= 0 && (addsPlan || unedited.has(plan))) {
      hides ||= !areEqual(list[index], from);
      // The limit keeps a name that it has got since, because thresholds refer to it.
      const name = from && from.name === to?.name ? list[index]!.name : to?.name;
      lists.set(plan, list.toSpliced(index, 1, ...(to ? [asStored({ ...to, name })] : [])));
    } else missing.push(edit);
  }
  const plans = [...lists].filter(([plan, list]) => plan !== undefined && list.length > 0);
  const definition: PolicyDefinition = {
    limits: lists.get(undefined)!,
    ...(plans.length > 0 && { plans: Object.fromEntries(plans) }),
    ...options,
  };
  return { definition, missing, hides };
}

export function summarizeEdits({ edits }: PolicyEdits): string {
  const sentences = edits.map((edit) => {
    if ("option" in edit) return `${edit.option}: ${JSON.stringify(edit.to) ?? "the default"}`;
    if ("order" in edit) return "another order of limits";
    const [from, to] = [edit.from, edit.to].map((limit) => limit && describeLimit(limit));
    const words = from && to ? `${to} instead of ${from}` : to ? `adds ${to}` : `removes ${from}`;
    return edit.plan === undefined ? words : `plan ${edit.plan}: ${words}`;
  });
  return sentences.join("; ") || "no difference";
}
