// Finds the limit of a policy that a limit of an override replaces. The two are matched by id: the name, or else the
// unit and period, such as "/1m".
//
// A user may also mean a limit in looser ways, which depend on the policy as it is now. So a new override is "pinned":
// each of its limits gets the id of its counterpart as its name. Example: a policy has only 100 a minute, and an
// override has 5,000 an hour. That is saved with the name "/1m", so it still applies if the policy gets more limits.

import type { Limit } from "../../algorithms/algorithms.ts";
import { type CompiledLimit, isPermits } from "../../algorithms/dispatch.ts";
import { compileLimits, readLimitId, validateLimit } from "../../algorithms/limits.ts";
import { joinWords, optionError } from "../../options/options.ts";
import { type FieldName, invalid, pathOf, show } from "../../options/problem.ts";
import type { NamedLimits } from "../named-limits.ts";

/** Returns the index of the limit that `limit` replaces, or -1. */
export function findReplaced(limits: readonly CompiledLimit[], limit: CompiledLimit): number {
  return limits.findIndex(({ id, unit }) => id === limit.id && unit === limit.unit);
}

/** Like findReplaced(), among the limits that a request brings. */
export function findReplacedRule(
  rules: readonly CompiledLimit[],
  written: Limit,
  policy: { readonly name: string; readonly limits: readonly CompiledLimit[] },
): number {
  // These rules are separate from the policy's limits. So an override that was pinned to another period, as in the
  // example above, must not change their periods: without a name, it matches by its own.
  const limit = compileLimits([written])[0]!;
  const index = findReplaced(rules, { ...limit, id: limit.name ?? unnamedId(written) });
  if (index >= 0) return index;

  // A rule with the name of the policy, as CL.THROTTLE sends it, stands for the policy's single limit.
  const replacesSingleLimit = policy.limits.length === 1 && policy.limits[0]!.id === limit.id;
  return replacesSingleLimit ? findReplaced(rules, { ...limit, id: policy.name }) : -1;
}

/** Returns the id that a limit would have without its `name`. */
export function unnamedId(limit: Limit): string {
  return readLimitId({ ...limit, name: undefined });
}

/** The limits that an override may replace. */
interface Candidates {
  readonly limits: readonly CompiledLimit[];
  /** By limit: the name that decisions show. It is derived from the policy's if the limit has none. */
  readonly shownNames: readonly string[];
  /** Their different ids. */
  readonly ids: readonly string[];
  /** Set if they all have one id, and the override has just one limit that could be meant for it. */
  readonly single: CompiledLimit | undefined;
}

/**
 * Pins the limits of a new override. Returns undefined if each has the id of its counterpart already.
 * @param lists the limits of the override's plan, or else those of the policy and of all plans.
 * @throws TidegateError INVALID_OPTION if a limit without a name matches none, or if a name is that of another unit.
 */
export function pinLimits(
  field: FieldName,
  written: readonly Limit[],
  lists: readonly NamedLimits[],
): Limit[] | undefined {
  const given = written.flatMap(validateLimit);
  const compiled = compileLimits(given);
  const candidates = listCandidates(lists, compiled);

  const pinned = given.map((limit, index) =>
    pinLimit({ written: limit, compiled: compiled[index]!, field, index }, candidates),
  );
  const isChanged = pinned.some((limit, index) => limit !== given[index]);
  return isChanged ? pinned : undefined;
}

function listCandidates(lists: readonly NamedLimits[], own: readonly CompiledLimit[]): Candidates {
  const limits = lists.flatMap((list) => list.limits);
  const shownNames = lists.flatMap((list) => list.names);
  const ids = [...new Set(limits.map(({ id }) => id))];

  // A limit with a new name is an addition, not a replacement.
  const replacing = own.filter(({ id, name }) => name === undefined || ids.includes(id));
  const single = ids.length === 1 && replacing.length === 1 ? limits[0] : undefined;
  return { limits, shownNames, ids, single };
}

/** One limit of an override, with its place in the list `field`. */
interface OwnLimit {
  readonly written: Limit;
  readonly compiled: CompiledLimit;
  readonly field: FieldName;
  readonly index: number;
}

function pinLimit({ written, compiled, field, index }: OwnLimit, candidates: Candidates): Limit {
  const { id, name, unit } = compiled;
  const { limits, shownNames, ids, single } = candidates;

  // Match by id, or else by the name that decisions show.
  const matches = ids.includes(id)
    ? limits.filter((limit) => limit.id === id)
    : limits.filter((_, position) => shownNames[position] === name);
  const counterpart = matches.find((limit) => limit.unit === unit);
  if (counterpart !== undefined) {
    return counterpart.id === id ? written : { ...written, name: counterpart.id };
  }

  const [ofOtherUnit] = matches;
  if (ofOtherUnit !== undefined) {
    const expectedUnit = ofOtherUnit.unit ? show(ofOtherUnit.unit) : "left out";
    const expected = `${expectedUnit}, as in the limit ${show(id)}`;
    throw optionError(pathOf(field, index, "unit"), expected, unit);
  }

  // A new name adds a limit. A limit with its own id as its name is meant for the limits that requests bring.
  if (name !== undefined || written.name === unnamedId(written)) return written;

  const fitsSingle =
    single !== undefined && single.unit === unit && isPermits(single) === isPermits(written);
  if (fitsSingle && written.name === undefined) return { ...written, name: single.id };

  throw invalid({
    path: pathOf(field),
    wrong: `must match the id of a limit, ${joinWords(ids.map(show))}`,
    got: show(id),
    remedy: "set name to the id of the limit to replace, or to a new name to add a limit",
  });
}

/**
 * Returns the warning for an override that replaces nothing.
 * @param lost the id of a limit that the policy no longer has. Without it, the warning is about one request.
 */
export function unmatchedWarning(policy: string, lost?: string) {
  const message = lost
    ? `Policy ${policy} no longer has the limit "${lost}", so its overrides replace nothing. Set them again.`
    : `An override of policy ${policy} has no effect on a request, because it matches none of the request's limits. ` +
      "To apply it, give its limit the name or period of the limit to replace, or set only: true to replace all.";
  return { code: "TIDEGATE_OVERRIDE_UNMATCHED", message } as const;
}
