// Warns before a change that gives keys a fresh count. A limit continues the count of its earlier version only if the
// algorithm and the window stay. Otherwise a key that has used up the old limit gets the whole new one.

import type { Limit } from "tidegate";
import { compileLimits, keptCounts, unmarkExact, writtenLimits } from "tidegate/internal/options";
import {
  type Change,
  cellsWrittenBy,
  type LivePolicies,
  type LivePolicy,
  type PolicyDefinition,
  policyAfterChange,
  summarizeLimits,
} from "tidegate-control";

/** Returns the warning for a change of a policy or a key that is not in force yet, if it needs one. */
export function warnOfChange(
  policies: LivePolicies,
  change: Change,
  nowMs: number,
): string | undefined {
  const { policy: name, key, after } = change;
  const live = policies.byName.get(name);
  if (live === undefined) return undefined;

  const { definition } = live;
  if (key === undefined) {
    const inFile = policies.inFile(name, undefined) as PolicyDefinition | null;
    return warnOfPolicy(name, definition, policyAfterChange(after, inFile ?? undefined)!);
  }

  const limitsUnder = (overrides: LivePolicy["overrides"]) => {
    const override = overrides.findBelowBlocks(unmarkExact(key), 1_000 * nowMs)?.options;
    return writtenLimits(name, definition, { plan: override?.plan }, override);
  };
  const cells = cellsWrittenBy(change);
  if (Object.values(cells).some((value) => value?.unlimited)) return undefined;
  const trial = policies.tryCells(name, key, cells)!;
  return describeFresh(findFresh(limitsUnder(live.overrides), limitsUnder(trial.overrides)));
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
  return [...Map.groupBy(after, ({ unit }) => unit)].flatMap(([unit, newLimits]) => {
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
