// Overrides: other limits for some keys of a policy, by exact key, address range or pattern. The most specific one
// applies, until it ends. A check costs one look-up, however many overrides there are.

import type { Limit } from "../algorithms/algorithms.ts";
import { compileLimits, MAX_LIMITS, validateLimit } from "../algorithms/limits.ts";
import { optionError, validateFlag, validateName, validateOptions } from "../options/options.ts";
import { type FieldName, pathOf } from "../options/problem.ts";
import { completeShares } from "./fair-shares.ts";
import { KeyPatterns } from "./key-patterns.ts";
import { couldAdmit, createLimitSet, type LimitSet, placesOf, replaceLimits } from "./limit-set.ts";
import { memoize } from "./memoize.ts";
import { findPlan, jsonOf, type Plans } from "./plans.ts";
import { readLimits } from "./policy.ts";
import type { OverrideOptions } from "./policy-options.ts";
import type { Cost } from "./request.ts";

/** An override, whatever its policy is. */
export interface Override {
  readonly key: string;
  readonly untilUs: number;
  readonly kind: "limits" | "unlimited" | "blocked";
  /** Has its plan and limits. Overrides with the same effect share it, so that it is compiled once. */
  readonly effect: OverrideOptions;
  /** The override of the same key that follows it. Only an OverrideTable has such. */
  readonly next?: Override | undefined;
}

/** Overrides as options. With `patterns`, they are those of an OverrideTable, and the list has only its samples. */
export type OverrideList = readonly OverrideOptions[] & {
  readonly patterns?: KeyPatterns<Override>;
};

interface LimitsOverride {
  /** The limits of a request that chooses none. */
  readonly limits: LimitSet;
  /** Returns the limits of a request that has chosen some. Absent if the choice does not matter. */
  readonly over?: ((chosen: LimitSet) => LimitSet) | undefined;
}

export interface Overrides {
  /** The different limits in the options, each by the index of its first override. */
  readonly sets: ReadonlyMap<number, LimitSet>;
  /** Returns the limits in force under an override. `chosen` are those of the request, or else of the policy. */
  limitsOf(override: Override, chosen: LimitSet): LimitSet;
  /** Returns the override that applies to a key at `nowUs`; undefined if the policy's own limits apply. */
  find(key: string, nowUs: number): Override | undefined;
  /**
   * Returns the earliest time at which `cost` could be admitted, if the override `holding` cannot admit it. That is
   * when it ends, or when the last of its successors ends that cannot admit it either. Infinity for never.
   */
  admitsFrom(key: string, holding: Override, cost: Cost, chosen: LimitSet): number;
}

/**
 * Validates the overrides of a policy.
 * @throws TidegateError INVALID_OPTION naming the option by its path, e.g. "policies.api.overrides[3].key".
 */
export function createOverrides(
  standard: LimitSet,
  plans: Plans,
  options: OverrideList,
): Overrides | undefined {
  const path = ["policies", standard.base.name, "overrides"];
  if (!Array.isArray(options)) throw optionError(path, "a list of overrides", options);
  if (options.length === 0) return undefined;
  const own = new KeyPatterns<Override>();
  const { patterns = own } = options as OverrideList;
  const compile = memoize((effect: OverrideOptions, field: FieldName) =>
    readChange(field, effect, standard, plans),
  );
  const effects = new Map<string, OverrideOptions>();
  const sets = new Map<number, LimitSet>();
  for (const [index, one] of options.entries()) {
    const field = [...path, index];
    const { key, untilUs, kind } = readOverride(field, one);
    const text = effectText(one);
    const effect = effects.get(text) ?? one;
    if (kind === "limits" && effect === one) sets.set(index, compile(one, field).limits);
    effects.set(text, effect);
    own.add(pathOf(field, "key"), key, { key, untilUs, kind, effect });
  }
  let now = 0;
  const current = (one?: Override): Override | undefined =>
    one && now >= one.untilUs ? current(one.next) : one;
  const holds = (one: Override) => current(one) !== undefined;
  return {
    sets,
    limitsOf({ effect }, chosen) {
      const { limits, over } = compile(effect, path);
      return over === undefined || chosen.choice === "" ? limits : over(chosen);
    },
    find(key, nowUs) {
      now = nowUs;
      return current(patterns.find(key, holds));
    },
    admitsFrom(key, holding, cost, chosen) {
      for (let from = holding.untilUs; from !== Number.POSITIVE_INFINITY; ) {
        const next = this.find(key, from);
        if (next === undefined) return couldAdmit(chosen, cost) ? from : Number.POSITIVE_INFINITY;
        if (next.kind === "unlimited") return from;
        if (next.kind === "limits" && couldAdmit(this.limitsOf(next, chosen), cost)) return from;
        from = next.untilUs;
      }
      return Number.POSITIVE_INFINITY;
    },
  };
}

/** Returns a text that is equal for overrides with the same plan and limits. */
export function effectText({ plan = "", limits, only }: OverrideOptions): string {
  return limits === undefined ? plan : `${plan} ${only} ${jsonOf(limits)}`;
}

/**
 * Returns the limits in force under an override, as they are written.
 * @param below the limits of the override's plan, or else of the request or the policy.
 * @param standard the policy's own limits. With them, fair shares get the options of their buckets.
 */
export function writtenLimits(
  policy: string,
  below: readonly Limit[],
  { limits = [], only }: OverrideOptions,
  standard?: readonly Limit[],
): Limit[] {
  const read = (list: readonly Limit[], isWhole: boolean) =>
    (standard ? completeShares("limits", list, standard, isWhole) : list).flatMap(validateLimit);
  const own = read(limits, only === true);
  const all = only ? [] : read(below, true);
  if (all.length === 0 || own.length === 0) return [...all, ...own];
  for (const [index, place] of placesOf(
    readLimits(policy, "limits", below, standard),
    compileLimits(own),
  ).entries()) {
    const name = all[place]?.name;
    all[place < 0 ? all.length : place] =
      name === undefined ? own[index]! : { ...own[index]!, name };
  }
  return all;
}

/**
 * Checks an override without its policy.
 * @throws TidegateError INVALID_OPTION with a path that starts with `field`.
 */
export function validateOverride(field: FieldName, override: OverrideOptions): void {
  readOverride(field, override);
  new KeyPatterns().add(pathOf(field, "key"), override.key, override);
  if (override.limits !== undefined)
    readLimits("p", pathOf(field, "limits"), override.limits, undefined);
}

const OPTIONS = ["key", "plan", "limits", "only", "unlimited", "blocked", "until"];

export function readOverride(field: FieldName, override: OverrideOptions) {
  validateOptions(field, override, OPTIONS);
  const { key, plan, limits } = override;
  const untilUs = readUntil(pathOf(field, "until"), override.until);
  const unlimited = validateFlag(pathOf(field, "unlimited"), override.unlimited);
  const blocked = validateFlag(pathOf(field, "blocked"), override.blocked);
  if (plan !== undefined) validateName(pathOf(field, "plan"), plan);
  if (
    [plan !== undefined || limits !== undefined, unlimited, blocked].filter(Boolean).length !== 1
  ) {
    const expected =
      "an override with exactly one of plan or limits, unlimited: true and blocked: true";
    throw optionError(field, expected, override);
  }
  const only = validateFlag(pathOf(field, "only"), override.only);
  if (only && (limits === undefined || plan !== undefined))
    throw optionError(pathOf(field, "only"), "left out unless there are limits and no plan", only);
  return { key, untilUs, kind: unlimited ? "unlimited" : blocked ? "blocked" : "limits" } as const;
}

function readChange(
  field: FieldName,
  { plan, limits: written, only }: OverrideOptions,
  standard: LimitSet,
  plans: Plans,
): LimitsOverride {
  const below =
    plan === undefined ? standard : findPlan(plans, pathOf(field, "plan"), plan).assigned;
  if (written === undefined) return { limits: below };
  const path = pathOf(field, "limits");
  const own = readLimits(standard.base.name, path, written, standard.base.settings.limits, !!only);
  if (only) return { limits: createLimitSet(standard, own) };
  const over = (set: LimitSet) => {
    const merged = replaceLimits(set, own.limits);
    if (merged.limits.length <= MAX_LIMITS) return createLimitSet(set, merged);
    const expected = `at most ${MAX_LIMITS} limits together with those that stay in force`;
    throw optionError(
      path,
      expected,
      merged.limits.length,
      "set only: true, or replace some by name",
    );
  };
  if (plan !== undefined) return { limits: over(below) };
  for (const { chosen } of plans.values())
    if (chosen.limits.length + own.limits.length > MAX_LIMITS) over(chosen);
  return { limits: over(below), over: memoize(over) };
}

const INSTANT =
  /^([1-9]\d{3}-\d\d-\d\d)T(?:[01]\d|2[0-3]):\d\d(?::\d\d(?:\.\d{1,9})?)?(?:Z|[+-]\d\d:\d\d)$/;

/** Parses a time, in microseconds since the epoch; Infinity if it is left out. */
function readUntil(field: FieldName, value: unknown): number {
  if (value === undefined) return Number.POSITIVE_INFINITY;
  const milliseconds = typeof value === "string" ? parseInstant(value.trim().toUpperCase()) : value;
  if (typeof milliseconds === "number" && milliseconds >= 0 && milliseconds <= MAX_INSTANT_MS) {
    return Math.round(milliseconds * 1_000);
  }
  const expected =
    'a time with its offset, such as "2027-01-31T12:00:00Z", or milliseconds since the epoch';
  throw optionError(field, expected, value);
}

/** The end of the year 9999. Up to then, microseconds are exact to the millisecond. */
const MAX_INSTANT_MS = 253_402_300_799_999;

/** Parses an RFC 3339 time, in milliseconds since the epoch; NaN if it is invalid. */
function parseInstant(text: string): number {
  const date = INSTANT.exec(text)?.[1];
  // A Date turns the 30th of February into a day of March.
  return date && new Date(date).toJSON()?.startsWith(date) ? new Date(text).getTime() : Number.NaN;
}
