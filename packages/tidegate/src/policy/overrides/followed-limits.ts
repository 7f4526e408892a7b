// Overrides and edits follow a limit whose id changes: see docs/design/changed-limits.md. They are saved with the
// ids that their policy had, so a node that starts later finds the same limit as one that saw the change.

import type { Limit } from "../../algorithms/algorithms.ts";
import { readLimitId, validateLimit } from "../../algorithms/limits.ts";
import { findSameLimit, type IdPair, readIdPair } from "../../algorithms/same-limit.ts";
import type { OverrideOptions, PolicyOptions } from "../policy-options.ts";
import { unnamedId } from "./replaced-limits.ts";

/** The limits of a policy by plan; "" stands for its own. */
export type PolicyIds = Readonly<Record<string, readonly IdPair[]>>;

export function readPolicyIds({ limits, plans }: PolicyOptions): PolicyIds {
  const read = (limit: Limit): IdPair => [readLimitId(limit), unnamedId(limit)];
  const lists = Object.entries({ "": limits, ...plans });
  return Object.fromEntries(
    lists.map(([plan, list]) => [plan, list.flatMap(validateLimit).map(read)]),
  );
}

/**
 * Returns the present ids of a limit: several if it has changed in only some plans, and its old id if it is gone.
 * @param plan restricts the search to one list.
 */
export function followId(id: string, before: PolicyIds, after: PolicyIds, plan?: string): string[] {
  const plans = Object.keys(before).filter(
    (name) => name === (plan ?? name) && Object.hasOwn(after, name),
  );
  const ids = plans.flatMap((name) => {
    const change = { before: before[name]!.map(readIdPair), after: after[name]!.map(readIdPair) };
    return findSameLimit(id, change)?.id ?? [];
  });
  // An override applies to all plans, so it must not take an id that one of them has for a further limit.
  const isTaken = (next: string) =>
    next !== id && plans.some((name) => before[name]!.length > 1 && has(before[name]!, next));
  const free = ids.filter((next) => !isTaken(next));
  return free.length > 0 ? [...new Set(free)] : [id];
}

/** Returns an override whose limits have their present ids as names. Their numbers and periods stay. */
export function followLimits(
  override: OverrideOptions,
  before: PolicyIds,
  after: PolicyIds,
): OverrideOptions {
  if (override.limits === undefined || override.only) return override;
  if (JSON.stringify(before) === JSON.stringify(after)) return override;
  const written = override.limits.flatMap(validateLimit);
  const ids = written.map(readLimitId);
  const limits = new Map<string, Limit>();
  for (const [index, limit] of written.entries())
    for (const name of followId(ids[index]!, before, after, override.plan)) {
      if (name === ids[index]) limits.set(name, limit);
      else if (!limits.has(name)) limits.set(name, { ...limit, name });
    }
  return [...limits.keys()].join() === ids.join()
    ? override
    : { ...override, limits: [...limits.values()] };
}

const has = (list: readonly IdPair[], id: string) => list.some(([other]) => other === id);
