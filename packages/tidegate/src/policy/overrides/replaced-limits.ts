// Decides what each limit of an override does to a list of limits. It replaces its counterpart there: the limit with
// the same id, which is its name, or else its unit and period, such as "/1m". Without a counterpart, it is added if it
// has a name. The list is that of the policy, that of a plan, or one that a request has brought along.
//
// Example: a list has "burst" and an unnamed monthly limit. An override's "burst" replaces the first, and its "daily"
// is added. Its unnamed hourly limit is unused, because it may be meant for the list of another plan.

import type { Limit } from "../../algorithms/algorithms.ts";
import type { CompiledLimit } from "../../algorithms/dispatch.ts";
import { unnamedId } from "../../algorithms/limits.ts";

/** One limit of an override, in both of its forms. */
export interface Replacement {
  readonly written: Limit;
  readonly compiled: CompiledLimit;
}

/** A list of limits to which an override is applied. */
export interface TargetList {
  readonly limits: readonly CompiledLimit[];
  /** Only if a request has brought the list: the policy whose limits it stands in for. */
  readonly inPlaceOf: NamedPolicy | undefined;
}

interface NamedPolicy {
  readonly name: string;
  readonly limits: readonly CompiledLimit[];
}

/** The index of the limit that is replaced, or what happens instead. */
export type Placement = number | "added" | "unused";

export function placeReplacement(
  replacement: Replacement,
  { limits, inPlaceOf }: TargetList,
): Placement {
  const index =
    inPlaceOf === undefined
      ? findCounterpart(limits, replacement.compiled)
      : findInRequestList(limits, replacement, inPlaceOf);

  if (index >= 0) return index;
  return replacement.compiled.name === undefined ? "unused" : "added";
}

/** Returns the index of the limit with this id and unit, or -1. */
export function findCounterpart(
  limits: readonly CompiledLimit[],
  { id, unit }: Pick<CompiledLimit, "id"> & { readonly unit?: string | undefined },
): number {
  return limits.findIndex((limit) => limit.id === id && limit.unit === unit);
}

/** Like findCounterpart(), among the limits that a request brings. */
function findInRequestList(
  limits: readonly CompiledLimit[],
  { written, compiled }: Replacement,
  policy: NamedPolicy,
): number {
  // An unnamed hourly limit can have the id "/1m", to replace that limit of the policy (see pin-limits.ts). But it must
  // not turn a request's own limit per minute into an hourly one. So here it matches by its real period.
  const { name, unit } = compiled;
  const realId = name ?? unnamedId(written);
  const index = findCounterpart(limits, { id: realId, unit });
  if (index >= 0) return index;

  // If the policy has a single limit, a request can bring its own version of that under the name of the policy.
  const replacesSingleLimit = policy.limits.length === 1 && policy.limits[0]!.id === compiled.id;
  return replacesSingleLimit ? findCounterpart(limits, { id: policy.name, unit }) : -1;
}

/**
 * Returns the warning for an override that replaces nothing.
 * @param lostId the id of a limit that the policy no longer has. Without it, the warning is about one request.
 */
export function unmatchedWarning(policy: string, lostId?: string) {
  const message = lostId
    ? `Policy ${policy} no longer has the limit "${lostId}", so its overrides replace nothing. Set them again.`
    : `An override of policy ${policy} has no effect on a request, because it matches none of the request's limits. ` +
      "To apply it, give its limit the name or period of the limit to replace, or set only: true to replace all.";
  return { code: "TIDEGATE_OVERRIDE_UNMATCHED", message } as const;
}
