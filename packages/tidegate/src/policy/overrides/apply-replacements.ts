// Applies the limits of an override to a set of limits: that of a policy, of a plan, or one that a request has brought.
// Each replaces its counterpart, the limit with the same id. The other limits of the set stay in force.
//
// Example: a set has "burst" and "month". An override with "month" and "day" gives the set's "burst", and the
// override's "month" and "day". replaced-limits.ts decides where each limit goes.

import type { Limit } from "../../algorithms/algorithms.ts";
import type { CompiledLimit } from "../../algorithms/dispatch.ts";
import { MAX_LIMITS, validateLimit } from "../../algorithms/limits.ts";
import { optionError } from "../../options/options.ts";
import type { FieldName } from "../../options/problem.ts";
import { createLimitSet, type LimitSet } from "../limit-set.ts";
import { type NamedLimits, readLimits } from "../named-limits.ts";
import { isListChoice } from "../stored-choice.ts";
import { placeReplacement, type Replacement } from "./replaced-limits.ts";

/** The limits of an override that replaces single limits. */
export interface Replacements {
  /** As the user wrote them. A burst is one limit here, but two of `items`. */
  readonly source: readonly Limit[];
  readonly items: readonly Replacement[];
  /** The ids of the limits that are switched off. */
  readonly off: readonly string[];
  /** Their path, for errors. */
  readonly field: FieldName;
  /** The policy's own limits, as opposed to those of a plan. */
  readonly policyLimits: LimitSet;
}

/** @throws TidegateError INVALID_OPTION */
export function readReplacements(
  field: FieldName,
  {
    limits,
    off = [],
  }: { limits: readonly Limit[] | undefined; off: readonly string[] | undefined },
  policyLimits: LimitSet,
): Replacements {
  if (limits === undefined) return { source: [], items: [], off, field, policyLimits };
  const compiled = readLimits(policyLimits.base.name, field, limits).limits;

  // The caller may change its list later, so keep a copy.
  const source = limits.map((limit) => ({ ...limit }));
  const items = source
    .flatMap(validateLimit)
    .map((written, index) => ({ written, compiled: compiled[index]! }));
  return { source, items, off, field, policyLimits };
}

/** Returns the limits in force; `set` itself if no replacement affects it. */
export function applyTo(set: LimitSet, replacements: Replacements): LimitSet {
  const inForce = replaceLimits(set, replacements);
  const isUnchanged =
    inForce.limits.length === set.limits.length &&
    inForce.limits.every((limit, index) => limit === set.limits[index]);
  // A request must not fail because it has brought only limits that are switched off.
  if (isUnchanged || (inForce.limits.length === 0 && isListChoice(set.choice))) return set;

  validateInForce(set, replacements.field, inForce);
  return createLimitSet(set, inForce);
}

/** Throws if applyTo() would, but builds no set. */
export function requireRoom(set: LimitSet, replacements: Replacements): void {
  const mayExceed = set.limits.length + replacements.items.length > MAX_LIMITS;
  if (mayExceed || replacements.off.length > 0 || set.base.validateLimits !== undefined) {
    validateInForce(set, replacements.field, replaceLimits(set, replacements));
  }
}

function validateInForce({ base }: LimitSet, field: FieldName, { limits }: NamedLimits): void {
  if (limits.length === 0) {
    throw optionError(
      field,
      "at least one limit under each plan",
      0,
      "make the key unlimited instead",
    );
  }
  base.validateLimits?.(field, limits);
  if (limits.length <= MAX_LIMITS) return;

  const expected = `at most ${MAX_LIMITS} limits together with those that stay in force`;
  throw optionError(field, expected, limits.length, "set only: true, or replace some by name");
}

function replaceLimits(set: LimitSet, { items, off, policyLimits }: Replacements): NamedLimits {
  const policy = { name: policyLimits.base.name, limits: policyLimits.limits };
  const isBroughtByRequest = isListChoice(set.choice);
  const target = { limits: set.limits, inPlaceOf: isBroughtByRequest ? policy : undefined };

  const limits = [...set.limits];
  const names = [...set.names];
  for (const replacement of items) {
    const { compiled } = replacement;
    const place = placeReplacement(replacement, target);
    if (place === "added") {
      // Decisions show an added limit under its name, which is its id. But they may already show an unnamed limit
      // under that name, as "api" for the only limit of the policy "api". The new one then appears as "api-override".
      limits.push(compiled);
      names.push(names.includes(compiled.id) ? `${compiled.id}-override` : compiled.id);
    } else if (place !== "unused") {
      limits[place] = withIdentityOf(limits[place]!, compiled);
    }
  }

  const isOn = (_: unknown, index: number) => !off.includes(limits[index]!.id);
  return { limits: limits.filter(isOn), names: names.filter(isOn) };
}

/** Counts follow the id of their limit, so with the identity of its counterpart, a replacement keeps the count. */
function withIdentityOf(
  { id, name, isOwnRule }: CompiledLimit,
  limit: CompiledLimit,
): CompiledLimit {
  return Object.freeze(isOwnRule ? { ...limit, id, name, isOwnRule } : { ...limit, id, name });
}
