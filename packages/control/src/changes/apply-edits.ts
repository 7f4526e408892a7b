// Applies an operator's edits to a policy as it is written now, in the configuration file or in an application's code.
// That may differ from the policy that was edited. Take an edit from 10 to 20 per minute:
//
//   written now        result             outcome
//   10 per minute      20 per minute      "applied"
//   15 per minute      20 per minute      "hides": the edit replaces a value that its author has not seen
//   no such limit      as written         "missing"

import type { Limit } from "tidegate";
import { followId, type PolicyIds, readLimitId, readPolicyIds } from "tidegate/internal/options";
import type { ChangeValue } from "./change.ts";
import type { PolicyDefinition } from "./definitions.ts";
import type { Edit, LimitEdit, OptionEdit, OrderEdit, PolicyEdits } from "./policy-edits.ts";
import { areEqual, asStored, indexOfLimit, type SplitPolicy, split } from "./split-policy.ts";

type Outcome = "applied" | "hides" | "missing";

/** In place of the name of a plan: the limits for requests without one. */
const STANDARD_LIMITS = undefined;

interface EditedPolicy {
  readonly definition: PolicyDefinition;
  /** The edits whose limit no longer exists. */
  readonly missing: Edit[];
  /** Whether an edit replaces a value that has changed since the edit was made. */
  readonly hides: boolean;
}

export function applyEdits(
  written: PolicyDefinition,
  { edits, ids = {} }: PolicyEdits,
): EditedPolicy {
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
    const limits = this.#limitsByPlan.get(STANDARD_LIMITS) ?? [];
    const plans = [...this.#limitsByPlan].filter(
      ([plan, list]) => plan !== STANDARD_LIMITS && list.length > 0,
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
    const isWrittenAlready = written?.some((limit) => areEqual(limit, to));
    if (isWrittenAlready) return "applied";
    const isPlanGone = written === undefined && !addsPlan;
    if (isPlanGone) return "missing";

    // An earlier edit may have replaced the target already.
    const limits = this.#limitsByPlan.get(plan) ?? [];
    const target = this.#findTarget(edit, written ?? []);
    const replaced = limits.find((limit) => limit === target);
    const isLimitGone = from !== undefined && replaced === undefined;
    if (isLimitGone) return "missing";

    // A limit that replaces none goes to the end.
    const index = replaced === undefined ? limits.length : limits.indexOf(replaced);
    this.#limitsByPlan.set(plan, limits.toSpliced(index, 1, ...replacementOf(edit, replaced)));
    return areEqual(replaced, from) ? "applied" : "hides";
  }

  /** Returns the written limit that an edit replaces. An added limit replaces one with the same id. */
  #findTarget({ plan, from, to }: LimitEdit, written: readonly Limit[]): Limit | undefined {
    if (from === undefined) {
      return to === undefined ? undefined : findLimit(written, to);
    }

    // The id of a limit follows from its name or its period, so it may have changed since the edit was made.
    // PolicyIds has the standard limits under "".
    const [id] = followId(readLimitId(from), this.#idsAtEdit, this.#writtenIds, plan ?? "");
    return findLimit(written, from, id);
  }
}

function findLimit(limits: readonly Limit[], like: Limit, id?: string): Limit | undefined {
  const index = indexOfLimit(limits, like, id);
  return index < 0 ? undefined : limits[index];
}

/** Returns the limit that takes the place of `current`, or none if the edit removes it. */
function replacementOf({ from, to }: LimitEdit, current: Limit | undefined): Limit[] {
  if (to === undefined) return [];
  // If the edit does not rename the limit, a name from a later file stays, because thresholds refer to it.
  const keepsName = from !== undefined && from.name === to.name;
  return [asStored({ ...to, name: keepsName ? current?.name : to.name })];
}

/** Returns the policy that results from the value of a change; undefined if it edits a policy that does not exist. */
export function policyAfterChange(
  value: ChangeValue,
  inFile: PolicyDefinition | undefined,
): PolicyDefinition | undefined {
  // A change of a policy has one of three values: null to return to the file, a whole definition, or edits.
  if (value === null) return inFile;
  if (!("edits" in value)) return value as PolicyDefinition;
  return inFile === undefined ? undefined : applyEdits(inFile, value).definition;
}
