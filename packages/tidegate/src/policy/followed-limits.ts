// Overrides and edits follow a limit whose id changes: see docs/design/changed-limits.md. They are saved with the
// ids that their policy had, so a node that starts later finds the same limit as one that saw the change.

import type { Limit } from "../algorithms/algorithms.ts";
import { readLimitId, validateLimit } from "../algorithms/limits.ts";
import type { OverrideOptions, PolicyOptions } from "./policy-options.ts";
import { unnamedId } from "./replaced-limits.ts";

/** The id of a limit, and the id that it would have without a name: `["burst", "/1s"]`. */
type IdPair = readonly [id: string, unnamed: string];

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
  const ids = plans.flatMap((name) => findSuccessor(id, before[name]!, after[name]!) ?? []);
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

/** The id may change if the limit is the only one of its unit, or if it gets or loses its name. */
function findSuccessor(
  id: string,
  before: readonly IdPair[],
  after: readonly IdPair[],
): string | undefined {
  const unnamed = before.find(([old]) => old === id)?.[1];
  if (unnamed === undefined) return undefined;
  if (has(after, id)) return id;
  const isAlike = ([, other]: IdPair) => withoutPeriod(other) === withoutPeriod(unnamed);
  const isOnly = [before, after].every((list) => list.filter(isAlike).length === 1);
  const successors = after.filter(isAlike).filter(([next, nextUnnamed]) => {
    const isRenamed = !id.includes("/") && !next.includes("/");
    return !isRenamed && !has(before, next) && (isOnly || nextUnnamed === unnamed);
  });
  return successors.length === 1 ? successors[0]![0] : undefined;
}

const has = (list: readonly IdPair[], id: string) => list.some(([other]) => other === id);

/** Reduces an id to its unit. Permits have no period, so they stay distinct from rates. */
const withoutPeriod = (id: string) => id.replace(/\/(\d\w+|month|year)$/, "");
