// Which limits an override replaces. Each of its limits gets an id when the override is made.

import type { Limit } from "../../algorithms/algorithms.ts";
import { type CompiledLimit, isPermits } from "../../algorithms/dispatch.ts";
import { compileLimits, readLimitId, validateLimit } from "../../algorithms/limits.ts";
import { joinWords, optionError } from "../../options/options.ts";
import { type FieldName, invalid, pathOf, show } from "../../options/problem.ts";
import type { NamedLimits } from "../policy.ts";

/**
 * Returns the limits of a new override. If one replaces a limit with another id, it gets that id as its `name`.
 * Returns undefined if none needs that.
 * @param lists the limits of the override's plan, or else those of the policy and of all plans.
 * @throws TidegateError INVALID_OPTION if a limit without a name matches none, or if a name is that of another unit.
 */
export function pinLimits(
  field: FieldName,
  written: readonly Limit[],
  lists: readonly NamedLimits[],
): Limit[] | undefined {
  const known = lists.flatMap(({ limits }) => limits);
  const names = lists.flatMap((list) => list.names);
  const ids = [...new Set(known.map(({ id }) => id))];
  const given = written.flatMap(validateLimit);
  const limits = compileLimits(given);
  const unnamed = limits.filter(({ id, name }) => name === undefined || ids.includes(id));
  const single = ids.length === 1 && unnamed.length === 1 ? known[0] : undefined;
  const pinned = given.map((limit, index) => {
    const { id, name, unit } = limits[index]!;
    // Its name may be the derived one that decisions show.
    const meant = known.filter((old, at) =>
      ids.includes(id) ? old.id === id : names[at] === name,
    );
    const old = meant.find((old) => old.unit === unit);
    if (old !== undefined) return old.id === id ? limit : { ...limit, name: old.id };
    if (meant[0] !== undefined) {
      const expected = `${meant[0].unit ? show(meant[0].unit) : "left out"}, as in the limit ${show(id)}`;
      throw optionError(pathOf(field, index, "unit"), expected, unit);
    }
    if (name !== undefined) return limit;
    // With its own id as its name, it is meant for the limits that requests bring.
    if (limit.name === unnamedId(limit)) return limit;
    const isAlike = single && single.unit === unit && isPermits(single) === isPermits(limit);
    if (isAlike && limit.name === undefined) return { ...limit, name: single.id };
    throw invalid({
      path: pathOf(field),
      wrong: `must match the id of a limit, ${joinWords(ids.map(show))}`,
      got: show(id),
      remedy: "set name to the id of the limit to replace, or to a new name to add a limit",
    });
  });
  return pinned.some((limit, index) => limit !== given[index]) ? pinned : undefined;
}

export const unnamedId = (limit: Limit) => readLimitId({ ...limit, name: undefined });

/** Returns the index of the limit that `limit` replaces, or -1. */
export function findReplaced(limits: readonly CompiledLimit[], limit: CompiledLimit): number {
  return limits.findIndex(({ id, unit }) => id === limit.id && unit === limit.unit);
}

/**
 * Like findReplaced(), among the limits that a request brings. These are separate rules, so an override that changes
 * the period of a policy's limit must not change theirs. A rule with the name of the policy, as CL.THROTTLE sends it,
 * stands for the policy's single limit.
 */
export function findReplacedRule(
  rules: readonly CompiledLimit[],
  written: Limit,
  policy: { readonly name: string; readonly limits: readonly CompiledLimit[] },
): number {
  const limit = compileLimits([written])[0]!;
  const index = findReplaced(rules, { ...limit, id: limit.name ?? unnamedId(written) });
  const isSingle = policy.limits.length === 1 && policy.limits[0]!.id === limit.id;
  return index < 0 && isSingle ? findReplaced(rules, { ...limit, id: policy.name }) : index;
}

/** @param lost the id of a limit that the policy no longer has. Without it, the warning is about one request. */
export function unmatchedWarning(policy: string, lost?: string) {
  const message = lost
    ? `Policy ${policy} no longer has the limit "${lost}", so its overrides replace nothing. Set them again.`
    : `An override of policy ${policy} has no effect on a request, because it matches none of the request's limits. ` +
      "To apply it, give its limit the name or period of the limit to replace, or set only: true to replace all.";
  return { code: "TIDEGATE_OVERRIDE_UNMATCHED", message } as const;
}
