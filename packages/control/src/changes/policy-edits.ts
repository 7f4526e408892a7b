// A change of a policy is stored as its difference from the file or the code. So a later deployment can still change
// every setting that the operator has not edited.
//
// Limits are matched by their unit and their id, which follows from their name or their period. In all edits, `plan`
// is undefined for the standard limits of the policy.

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
  /** Whether the plan is new. Otherwise the edit has no effect once the file drops the plan. */
  readonly addsPlan?: true | undefined;
}

/** Sets an option other than `limits` and `plans`. Without `to`, it restores the default. */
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

type Edit = LimitEdit | OptionEdit | OrderEdit;

export interface PolicyEdits {
  readonly edits: readonly Edit[];
  /** The ids of the definition that was edited. */
  readonly ids?: PolicyIds | undefined;
}

/** A definition in the form that edits work on. */
interface SplitPolicy {
  readonly limitsByPlan: Map<string | undefined, readonly Limit[]>;
  readonly options: Record<string, unknown>;
}

/** "hides": the edit has replaced a value that the file has changed since. "missing": its limit no longer exists. */
type Outcome = "applied" | "hides" | "missing";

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
  const added = without(after, before ?? []);
  const pairs: { from: Limit; to: Limit | undefined }[] = [];
  for (const from of without(before ?? [], after)) {
    const index = indexOfLimit(added, from);
    pairs.push({ from, to: added[index] });
    if (index >= 0) added.splice(index, 1);
  }

  // Treat one removal plus one addition as a single limit whose period or name has changed.
  const [removal, ...otherRemovals] = pairs.filter(({ to }) => to === undefined);
  if (removal !== undefined && otherRemovals.length === 0 && added.length === 1)
    removal.to = added.pop();

  const addsPlan = before === undefined ? true : undefined;
  return [
    ...pairs.map(({ from, to }) => ({ plan, from, to })),
    ...added.map((to): LimitEdit => ({ plan, to, addsPlan })),
  ];
}

/**
 * Returns the edited definition. `missing` lists the edits whose limit no longer exists. `hides` is true if an edit
 * replaces a value that has changed since the edit was made.
 */
export function applyEdits(written: PolicyDefinition, { edits, ids = {} }: PolicyEdits) {
  const draft = new Draft(written, ids);
  const missing: Edit[] = [];
  let hides = false;
  for (const edit of edits) {
    const outcome = draft.apply(edit);
    if (outcome === "missing") missing.push(edit);
    if (outcome === "hides") hides = true;
  }
  return { definition: draft.toDefinition(), missing, hides };
}

/** A definition while it is being edited. */
class Draft {
  readonly #limitsByPlan: SplitPolicy["limitsByPlan"];
  readonly #options: SplitPolicy["options"];
  /** Edits refer to these, so that one edit never matches the result of another. */
  readonly #writtenLimits: SplitPolicy["limitsByPlan"];
  readonly #writtenIds: PolicyIds;
  readonly #idsAtEdit: PolicyIds;

  constructor(written: PolicyDefinition, idsAtEdit: PolicyIds) {
    const { limitsByPlan, options } = split(written);
    this.#limitsByPlan = limitsByPlan;
    this.#options = options;
    this.#writtenLimits = new Map(limitsByPlan);
    this.#writtenIds = readPolicyIds(written);
    this.#idsAtEdit = idsAtEdit;
  }

  apply(edit: Edit): Outcome {
    if ("option" in edit) return this.#setOption(edit);
    if ("order" in edit) return this.#sortLimits(edit);
    return this.#editLimit(edit);
  }

  toDefinition(): PolicyDefinition {
    const limits = this.#limitsByPlan.get(undefined) ?? [];
    const plans = [...this.#limitsByPlan].filter(
      ([plan, list]) => plan !== undefined && list.length > 0,
    );
    if (plans.length === 0) return { limits, ...this.#options };
    return { limits, plans: Object.fromEntries(plans), ...this.#options };
  }

  #setOption({ option, from, to }: OptionEdit): Outcome {
    const current = this.#options[option];
    if (to === undefined) delete this.#options[option];
    else this.#options[option] = to;
    return areEqual(current, from) || areEqual(current, to) ? "applied" : "hides";
  }

  #sortLimits({ plan, order }: OrderEdit): Outcome {
    const limits = this.#limitsByPlan.get(plan) ?? [];
    const sorted = limits.toSorted((a, b) => indexOfLimit(order, a) - indexOfLimit(order, b));
    this.#limitsByPlan.set(plan, sorted);
    return "applied";
  }

  #editLimit(edit: LimitEdit): Outcome {
    const { plan, from, to, addsPlan } = edit;
    const written = this.#writtenLimits.get(plan);
    const isInFileAlready = written?.some((limit) => areEqual(limit, to));
    if (isInFileAlready) return "applied";
    if (written === undefined && !addsPlan) return "missing";

    // An earlier edit may have replaced the target already.
    const limits = this.#limitsByPlan.get(plan) ?? [];
    const target = this.#findTarget(edit, written ?? []);
    const current = target !== undefined && limits.includes(target) ? target : undefined;
    if (from !== undefined && current === undefined) return "missing";

    const index = current === undefined ? limits.length : limits.indexOf(current);
    this.#limitsByPlan.set(plan, limits.toSpliced(index, 1, ...replacementOf(edit, current)));
    return areEqual(current, from) ? "applied" : "hides";
  }

  /** Returns the written limit that an edit replaces. An added limit replaces one with the same id. */
  #findTarget({ plan = "", from, to }: LimitEdit, written: readonly Limit[]): Limit | undefined {
    if (from === undefined)
      return to === undefined ? undefined : written[indexOfLimit(written, to)];
    const [id] = followId(readLimitId(from), this.#idsAtEdit, this.#writtenIds, plan);
    return written[indexOfLimit(written, from, id)];
  }
}

/** Returns the limit that takes the place of `current`, or none if the edit removes it. */
function replacementOf({ from, to }: LimitEdit, current: Limit | undefined): Limit[] {
  if (to === undefined) return [];
  // If the edit does not rename the limit, a name from a later file stays, because thresholds refer to it.
  const keepsName = from !== undefined && from.name === to.name;
  return [asStored({ ...to, name: keepsName ? current?.name : to.name })];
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

function split({ limits, plans = {}, ...options }: PolicyDefinition): SplitPolicy {
  const lists = [[undefined, limits] as const, ...Object.entries(plans)];
  // validateLimit() turns a limit with a burst into its two buckets, which is how the admin API receives it.
  const limitsByPlan = new Map(lists.map(([plan, list]) => [plan, list.flatMap(validateLimit)]));
  return { limitsByPlan, options };
}

/** Returns the index of the limit with the same id and unit, or -1. */
function indexOfLimit(list: readonly Limit[], limit: Limit, id = readLimitId(limit)): number {
  return list.findIndex((other) => readLimitId(other) === id && other.unit === limit.unit);
}

function without(list: readonly Limit[], others: readonly Limit[]): Limit[] {
  return list.filter((limit) => !others.some((other) => areEqual(limit, other)));
}

/** Drops undefined properties, so that options from code compare equal to options that were stored as JSON. */
function asStored<Value>(value: Value): Value {
  return value ? JSON.parse(JSON.stringify(value)) : value;
}

function areEqual(a: unknown, b: unknown): boolean {
  return isDeepStrictEqual(asStored(a), asStored(b));
}
