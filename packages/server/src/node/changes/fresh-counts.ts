// Warns before a change that gives keys a fresh count. A limit continues the count of its earlier version only if the
// algorithm, the window and the name stay. Otherwise a key that has used up the old limit gets the whole new one.

import type { Limit, OverrideOptions } from "tidegate";
import { compileLimits, keptCounts, writtenLimits } from "tidegate/internal/options";
import { groupBy } from "tidegate/internal/platform";
import {
  type Change,
  combineOverrides,
  type LivePolicies,
  overrideSetBy,
  type PolicyDefinition,
  policyAfterChange,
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
    const inFile = policies.inFile(name, undefined) as PolicyDefinition | null;
    return warnOfPolicy(name, definition, policyAfterChange(after, inFile ?? undefined)!);
  }

  const requested = overrideSetBy(change);
  if (requested.blocked || requested.unlimited) return undefined;

  // The present override may be that of a pattern. The new one is laid only over that of the key itself.
  const present = compiled.overrides.find(key, 1_000 * nowMs)?.options;
  const exact = compiled.overrides.get(key);
  const next =
    kind === "plan"
      ? combineOverrides(exact, requested, undefined)
      : combineOverrides(exact, undefined, requested);

  const limitsUnder = (override: OverrideOptions | undefined) =>
    writtenLimits(name, definition, { plan: override?.plan }, override);
  return describeFresh(findFresh(limitsUnder(present), limitsUnder(next)));
}

export function warnOfPolicy(
  name: string,
  before: PolicyDefinition,
  after: PolicyDefinition,
): string | undefined {
  // The empty name stands for requests without a plan.
  const plans = ["", ...Object.keys(after.plans ?? {})];
  const fresh = plans.flatMap((plan) =>
    findFresh(writtenLimits(name, before, { plan }), writtenLimits(name, after, { plan })),
  );
  return describeFresh(fresh);
}

/** Returns the new limits that start with an empty count. Each unit, such as tokens, is compared by itself. */
function findFresh(before: readonly Limit[], after: readonly Limit[]): Limit[] {
  return [...groupBy(after, ({ unit }) => unit)].flatMap(([unit, newLimits]) => {
    const oldLimits = before.filter((limit) => limit.unit === unit);
    if (oldLimits.length === 0) return [];

    // For each new limit: the index of the old one whose count it continues, or -1.
    const continued = keptCounts(compileLimits(oldLimits), compileLimits(newLimits));

    // While all old counts stay in force, an added limit hands out nothing.
    const keepsAllCounts = oldLimits.every((_, index) => continued.includes(index));
    return keepsAllCounts ? [] : newLimits.filter((_, index) => continued[index]! < 0);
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
