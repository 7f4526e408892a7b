// Finds out from the log of changes since when the totals of a key are kept. Without `keepPrevious`, a count expires at
// the end of its period. So if that option came later, a total of 0 may stand for a count that is gone.

import type { Limit } from "tidegate";
import type { PreviousTotal } from "tidegate/internal/service";
import {
  type Change,
  type LivePolicy,
  type OverrideDefinition,
  type PolicyDefinition,
  policyAfterChange,
} from "tidegate-control";
import type { Control } from "./control.ts";

type KeptWindow = NonNullable<Change["newlyKept"]>[number];

/** Returns the calendar windows of a policy and its plans that have got `keepPrevious`. */
export function listNewlyKept(
  before: PolicyDefinition | undefined,
  after: PolicyDefinition | undefined,
): KeptWindow[] {
  return [undefined, ...Object.keys(after?.plans ?? {})].flatMap((plan) => {
    const lossy = listLossyWindows(limitsOf(before, plan));
    const keeping = listWindows(limitsOf(after, plan)).filter(({ keepPrevious }) => keepPrevious);
    return keeping
      .filter((window) => lossy.some((old) => isAlike(old, window)))
      .map(({ unit, per }) => ({ plan, unit, per }));
  });
}

/** Returns a function that tells why a key may have lost a total; undefined if the log has no such change. */
export function createLossFinder(
  { changes, policies }: Control,
  policy: LivePolicy,
  nowMs: number,
) {
  const { log } = changes;
  const { name, definition } = policy;

  const inFile = (policies.inFile(name, undefined) ?? undefined) as PolicyDefinition | undefined;
  const define = (value: Change["before"]) => policyAfterChange(value as Change["after"], inFile);
  const starts: (KeptWindow & { at: string })[] = [];
  for (const { kind, at, before, after, newlyKept, policy: changed } of log.changes) {
    if (changed !== name) continue;
    const windows = kind === "policy" ? listNewlyKept(define(before), define(after)) : newlyKept;
    for (const window of windows ?? []) starts.push({ ...window, at });
  }

  function leavesLossyLimits({ before }: Change, total: PreviousTotal): boolean {
    // A key without an earlier override may be a new customer, whose 0 is true.
    const { plan, limits } = (before ?? {}) as OverrideDefinition;
    const former = limits ?? (plan === undefined ? [] : limitsOf(definition, plan));
    return listLossyWindows(former).some((window) => isAlike(window, total));
  }

  return (key: string, plan: string | undefined, total: PreviousTotal): string | undefined => {
    const isLate = ({ at }: { at: string }) => at > total.periodStart;
    const start = starts.find((kept) => isLate(kept) && kept.plan === plan && isAlike(kept, total));
    if (start !== undefined) return `keepPrevious was only set at ${start.at}`;

    const move = (["override", "plan"] as const)
      .flatMap((kind) => log.layersOf({ kind, policy: name, key }, nowMs))
      .find((change) => isLate(change) && leavesLossyLimits(change, total));
    return move && `until ${move.at}, it had a limit without keepPrevious`;
  };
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
    (window) => !windows.some((other) => other.keepPrevious && isAlike(other, window)),
  );
}

function isAlike(a: KeptWindow, b: KeptWindow): boolean {
  return a.per === b.per && a.unit === b.unit;
}
