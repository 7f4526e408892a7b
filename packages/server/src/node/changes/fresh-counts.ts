// The warning before a change that replaces a count with a fresh one.

import type { Limit } from "tidegate";
import { compileLimits, keptCounts, writtenLimits } from "tidegate/internal/options";
import { groupBy } from "tidegate/internal/platform";
import {
  type Change,
  type LivePolicies,
  layered,
  optionsOf,
  type PolicyDefinition,
  policyUnder,
  summarizeLimits,
} from "tidegate-control";

/** Returns the warning for a new policy, plan or override that is not in force yet, if it needs one. */
export function warnOfChange(
  policies: LivePolicies,
  change: Change,
  nowMs: number,
): string | undefined {
  const { kind, policy: name, key, after } = change;
  const live = policies.byName.get(name);
  if (live === undefined) return undefined;
  const { definition, compiled } = live;
  if (key === undefined) {
    const written = policies.inFile(name, undefined) as PolicyDefinition | null;
    return warnOfPolicy(name, definition, policyUnder(after, written ?? undefined)!);
  }
  const given = optionsOf(change);
  if (given.blocked || given.unlimited) return undefined;
  const current = compiled.overrides.find(key, 1_000 * nowMs)?.options;
  const own = compiled.overrides.get(key);
  const next = kind === "plan" ? layered(own, given, undefined) : layered(own, undefined, given);
  const [old, limits] = [current, next].map((override) =>
    writtenLimits(name, definition, { plan: override?.plan }, override),
  );
  return describeFresh(findFresh(old!, limits!));
}

export function warnOfPolicy(
  name: string,
  before: PolicyDefinition,
  after: PolicyDefinition,
): string | undefined {
  const fresh = ["", ...Object.keys(after.plans ?? {})].flatMap((plan) =>
    findFresh(writtenLimits(name, before, { plan }), writtenLimits(name, after, { plan })),
  );
  return describeFresh(fresh);
}

/** Each unit is counted apart. If all its counts stay in force, an added limit hands out nothing. */
function findFresh(before: readonly Limit[], after: readonly Limit[]): Limit[] {
  return [...groupBy(after, ({ unit }) => unit)].flatMap(([unit, limits]) => {
    const old = before.filter((limit) => limit.unit === unit);
    if (old.length === 0) return [];
    const kept = keptCounts(compileLimits(old), compileLimits(limits));
    return old.every((_, index) => kept.includes(index))
      ? []
      : limits.filter((_, index) => kept[index]! < 0);
  });
}

function describeFresh(limits: readonly Limit[]): string | undefined {
  if (limits.length === 0) return undefined;
  return (
    `This change hands out a fresh limit: ${summarizeLimits(limits)}. Another algorithm, window or name has a count ` +
    "of its own, so a key that alternates between the old limit and the new one gets both. " +
    "The old count stays for an undo."
  );
}
