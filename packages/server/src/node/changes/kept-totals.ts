// Reads from the log of changes since when the totals of a plan are kept. Without `keepPrevious`, a count expires at
// the end of its period. So if that option came later, a total of 0 may stand for a count that is gone.

import type { Limit } from "tidegate";
import { haveSameUnitAndPeriod } from "tidegate/internal/service";
import { type Change, type PolicyDefinition, policyAfterChange } from "tidegate-control";
import type { Control } from "./control.ts";

type KeptWindow = NonNullable<Change["newlyKept"]>[number];
type KeptSince = KeptWindow & { readonly at: string };

/** Returns the calendar windows of a policy and its plans that have got `keepPrevious`. */
export function listNewlyKept(
  before: PolicyDefinition | undefined,
  after: PolicyDefinition | undefined,
): KeptWindow[] {
  return [undefined, ...Object.keys(after?.plans ?? {})].flatMap((plan) => {
    const lossy = listLossyWindows(limitsOf(before, plan));
    const keeping = listWindows(limitsOf(after, plan)).filter(({ keepPrevious }) => keepPrevious);
    return keeping
      .filter((window) => lossy.some((old) => haveSameUnitAndPeriod(old, window)))
      .map(({ unit, per }) => ({ plan, unit, per }));
  });
}

/** Returns the calendar windows of a policy and its plans that the log shows to have got `keepPrevious`, and when. */
export function listKeptSince({ changes, policies }: Control, name: string): KeptSince[] {
  const inFile = (policies.inFile(name, undefined) ?? undefined) as PolicyDefinition | undefined;
  const define = (value: Change["before"]) => policyAfterChange(value as Change["after"], inFile);
  const starts: KeptSince[] = [];
  for (const { kind, at, before, after, newlyKept, policy: changed } of changes.log.changes) {
    if (changed !== name) continue;
    const windows = kind === "policy" ? listNewlyKept(define(before), define(after)) : newlyKept;
    for (const window of windows ?? []) starts.push({ ...window, at });
  }
  return starts;
}

function limitsOf(policy: PolicyDefinition | undefined, plan: string | undefined) {
  return (plan === undefined ? policy?.limits : policy?.plans?.[plan]) ?? [];
}

function listWindows(limits: readonly Limit[]) {
  return limits.filter((limit) => limit.algorithm === "calendar-window");
}

/** Returns the calendar windows for whose unit and period no limit of the list keeps a total. */
function listLossyWindows(limits: readonly Limit[]) {
  const windows = listWindows(limits);
  return windows.filter(
    (window) =>
      !windows.some((other) => other.keepPrevious && haveSameUnitAndPeriod(other, window)),
  );
}
