// Compiles the list of limits that a request brings in place of a plan, as from a database.
//
// The "choice" of such a list is its JSON. A store keeps it with the key, so that a later call can find the limits
// of the key's last check.

import type { Limit } from "../algorithms/algorithms.ts";
import type { CompiledLimit } from "../algorithms/dispatch.ts";
import { compileLimits } from "../algorithms/limits.ts";
import { optionError } from "../options/options.ts";
import { BudgetedCache } from "../platform/budgeted-cache.ts";
import { compiledBudget } from "./compiled-budget.ts";
import { createLimitSet, type LimitSet } from "./limit-set.ts";
import { readLimits } from "./named-limits.ts";
import { isListChoice } from "./stored-choice.ts";

/** The size of a compiled list with one limit, and what each further limit adds, in bytes, as measured. */
const LIST_BYTES = 2_000;
const FURTHER_LIMIT_BYTES = 1_200;

/** Maximum length of such a list as JSON. */
const MAX_LIST_LENGTH = 2_000;

const PRINTABLE_ASCII = /^[ -~]*$/;

/**
 * Creates a function that compiles the list of a request. Equal lists get the same result while it is cached. Cached
 * denials rely on that, because they compare policies by reference.
 */
export function createListCache(policyLimits: LimitSet): (list: readonly Limit[]) => LimitSet {
  const byChoice = new BudgetedCache<LimitSet>(compiledBudget);
  return (list) => {
    const choice = encodeChoice(list);
    const cached = byChoice.get(choice);
    if (cached !== undefined) return cached;

    const set = compileList(policyLimits, list, choice);
    byChoice.add(choice, set, LIST_BYTES + FURTHER_LIMIT_BYTES * (set.limits.length - 1));
    return set;
  };
}

function compileList(policyLimits: LimitSet, list: readonly Limit[], choice: string): LimitSet {
  const { base, plan } = policyLimits;
  const { limits, names } = readLimits(base.name, "limits", list);
  base.validateLimits?.("limits", limits);

  const marked = limits.map((limit) =>
    isVersionOfPolicy(limit, limits, policyLimits) ? limit : { ...limit, isOwnRule: true },
  );
  return createLimitSet({ base, plan, choice }, { limits: marked, names });
}

/**
 * Whether a limit in a request's list is another version of a limit of the policy, whose count it may continue.
 * Otherwise it is a rule of its own. Example: the policy "api" has 100 a minute. A list with 500 a minute has the same
 * ids, so it is a version. A list with 10 a second is not, unless that limit is named "api".
 */
function isVersionOfPolicy(
  limit: CompiledLimit,
  list: readonly CompiledLimit[],
  policyLimits: LimitSet,
): boolean {
  const hasPolicyIds = idsOfUnit(list, limit.unit) === idsOfUnit(policyLimits.limits, limit.unit);
  return hasPolicyIds || limit.name === policyLimits.base.name;
}

/** The limits of one unit share a state. Returns their ids, as one string to compare. */
function idsOfUnit(limits: readonly CompiledLimit[], unit: string | undefined): string {
  const ofUnit = limits.filter((limit) => limit.unit === unit);
  return ofUnit.map(({ id }) => id).join();
}

/** Returns the choice that stands for a list of limits. */
function encodeChoice(limits: readonly Limit[]): string {
  const json = stringifyLimits(limits);
  if (isListChoice(json) && json.length <= MAX_LIST_LENGTH && PRINTABLE_ASCII.test(json)) {
    return json;
  }

  // If a limit is invalid, its own error is more helpful.
  compileLimits(limits);
  throw optionError("limits", `at most ${MAX_LIST_LENGTH} ASCII characters as JSON`, limits);
}

/** Returns limits as JSON. They have not been checked yet, so the result is "" for a value that has no JSON. */
export function stringifyLimits(limits: readonly Limit[]): string {
  try {
    return JSON.stringify(limits) ?? "";
  } catch {
    return "";
  }
}
