// Overrides and edits refer to a limit by its id: its name, or else its unit and period. If a new version of the policy
// changes that id, they must follow it. Example: an override raises "/month", and then that limit gets the name
// "quota". From then on, the override must replace "quota".
//
// Overrides are saved with the ids that their policy had, so a node that starts later finds the same limit as one that
// saw the change. See docs/design/algorithms.md.

import type { Limit } from "../../algorithms/algorithms.ts";
import { readLimitId, unnamedId, validateLimit } from "../../algorithms/limits.ts";
import {
  findSameLimit,
  type IdPair,
  type ListChange,
  readIdPair,
} from "../../algorithms/same-limit.ts";
import type { OverrideOptions, PolicyOptions } from "../policy-options.ts";

/**
 * The ids of the limits in one version of a policy, by plan. The key "" stands for the policy's own limits. Each limit
 * has a pair: its id, and the id that it would have without a name. Example: `{ "": [["quota", "/month"]] }`.
 */
export type PolicyIds = Readonly<Record<string, readonly IdPair[]>>;

export function readPolicyIds({ limits, plans }: PolicyOptions): PolicyIds {
  const lists = Object.entries({ "": limits, ...plans });
  return Object.fromEntries(lists.map(([plan, list]) => [plan, readIdPairs(list)]));
}

function readIdPairs(limits: readonly Limit[]): IdPair[] {
  return limits.flatMap(validateLimit).map((limit) => [readLimitId(limit), unnamedId(limit)]);
}

/**
 * Returns an override whose limits have their new ids as names. Their numbers and periods stay. If no id has
 * changed, it returns `override` itself.
 */
export function followLimits(
  override: OverrideOptions,
  oldIds: PolicyIds,
  newIds: PolicyIds,
): OverrideOptions {
  // With `only`, an override replaces the whole list, and so refers to no id.
  const refersToIds = override.limits !== undefined && !override.only;
  if (!refersToIds || hasSameIds(oldIds, newIds)) return override;

  const written = override.limits.flatMap(validateLimit);
  const byNewId = renameLimits(written, (id) => followId(id, oldIds, newIds, override.plan));
  const isUnchanged = isSameList([...byNewId.keys()], written.map(readLimitId));
  return isUnchanged ? override : { ...override, limits: [...byNewId.values()] };
}

/** Returns the limits by their new ids. If two arrive at one id, the one that had it all along wins. */
function renameLimits(
  limits: readonly Limit[],
  newIdsOf: (oldId: string) => string[],
): Map<string, Limit> {
  const byNewId = new Map<string, Limit>();
  for (const limit of limits) {
    const oldId = readLimitId(limit);
    for (const id of newIdsOf(oldId)) {
      if (id === oldId) {
        byNewId.set(id, limit);
      } else if (!byNewId.has(id)) {
        byNewId.set(id, { ...limit, name: id });
      }
    }
  }
  return byNewId;
}

/** Ids are plain data, so their JSON can be compared. */
function hasSameIds(a: PolicyIds, b: PolicyIds): boolean {
  return JSON.stringify(a) === JSON.stringify(b);
}

function isSameList(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && a.every((id, index) => id === b[index]);
}

/**
 * Returns the new ids of a limit: several if it has changed in only some plans, and its old id if it is gone.
 * @param onlyPlan restricts the search to the limits of one plan.
 */
export function followId(
  id: string,
  oldIds: PolicyIds,
  newIds: PolicyIds,
  onlyPlan?: string,
): string[] {
  const changes = changesByPlan(oldIds, newIds, onlyPlan);
  const candidates = changes.flatMap((change) => findSameLimit(id, change)?.id ?? []);
  const unambiguous = candidates.filter(
    (newId) => newId === id || !wasOneOfSeveral(newId, changes),
  );
  return unambiguous.length > 0 ? [...new Set(unambiguous)] : [id];
}

/**
 * Whether a plan had this id for one of several limits. An override applies to all plans, so it must not move to such
 * an id. Example: the only limit of "free" changes from "/month" to "/1d", while "pro" has both. If an override of
 * "/month" followed it, it would begin to replace the daily limit of "pro".
 */
function wasOneOfSeveral(id: string, changes: readonly ListChange[]): boolean {
  return changes.some(({ before }) => before.length > 1 && before.some((limit) => limit.id === id));
}

/** Pairs the old and the new limits of each plan that both versions have. */
function changesByPlan(oldIds: PolicyIds, newIds: PolicyIds, onlyPlan?: string): ListChange[] {
  const plans = onlyPlan === undefined ? Object.keys(oldIds) : [onlyPlan];
  return plans
    .filter((plan) => Object.hasOwn(oldIds, plan) && Object.hasOwn(newIds, plan))
    .map((plan) => ({
      before: oldIds[plan]!.map(readIdPair),
      after: newIds[plan]!.map(readIdPair),
    }));
}
