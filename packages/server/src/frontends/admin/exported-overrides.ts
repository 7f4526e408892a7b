// Chooses the overrides for an exported configuration file. They differ from those in force in two ways: the file must
// still be right when a temporary change has ended, and it cannot have limits that no longer fit their policy.

import type { Limit, OverrideOptions } from "tidegate";
import { isPartial, isPattern, readLimitId } from "tidegate/internal/options";
import {
  type Cell,
  compete,
  defineOverride,
  groupOf,
  joinValues,
  type LivePolicy,
  splitOverride,
  untilOf,
} from "tidegate-control";
import type { Control } from "../../node/changes/control.ts";
import { overridesAt } from "../../node/reports/pages.ts";
import { overlapInPart } from "./pattern-overlap.ts";

export type ExportedOverride = OverrideOptions & {
  /** The values that stay in the log: the temporary ones, and those that an entry in a file cannot express. */
  readonly leftOut?: readonly Cell[];
};

/**
 * Lists one override for each key, with its standing block, limits, plan and billing day. For example, a key with the
 * plan "pro" that is blocked for an hour is listed with its plan. That block stays in the log of changes.
 */
export function* listLastingOverrides(
  { policies }: Control,
  name: string,
  nowMs: number,
): Generator<ExportedOverride> {
  const policy = policies.byName.get(name);
  if (policy === undefined) return;

  let patterns: string[] | undefined;
  const overlapsAnother = (key: string) => {
    patterns ??= [
      ...overridesAt(policy, nowMs)
        .map((other) => other.key)
        .filter(isPattern),
    ];
    return patterns.some((other) => overlapInPart(key, other));
  };

  for (const override of overridesAt(policy, nowMs)) {
    const { key } = override;
    const cells = policies.cellsOf(name, key);
    yield cells.length === 0
      ? override
      : combineLasting(policy, key, cells, { nowMs, overlapsAnother });
  }
}

function combineLasting(
  { overrides }: LivePolicy,
  key: string,
  cells: readonly Cell[],
  { nowMs, overlapsAnother }: { nowMs: number; overlapsAnother: (pattern: string) => boolean },
): ExportedOverride {
  const standing = cells.filter(({ value }) => value.until === undefined);

  // An entry has one end for all its parts. A temporary one of the file is in no change, so the file must keep it.
  const written = overrides.writtenOf(key)[0]?.options;
  if (written?.until !== undefined && untilOf(written) > nowMs) {
    const isReplaced = splitOverride(defineOverride(written)).every((inFile) =>
      standing.some(({ value }) => compete(value, inFile)),
    );
    if (!isReplaced) return { ...written, leftOut: cells };
  }

  // If a key has nothing but changes with one end, its entry gets that end.
  const { until } = cells[0]!.value;
  const hasOneEnd = !written && until && cells.every(({ value }) => value.until === until);
  const exported = hasOneEnd ? cells : standing;
  const leftOut = cells.filter((cell) => !exported.includes(cell) || cell.value.off);
  const { off: _, ...lasting } = overrides.lastingOf(key, hasOneEnd ? until : undefined) ?? { key };

  // A raise of "org7:*" leaves "org7:admin" the plan of "*:admin". In a file, it would hide that plan.
  const own = joinValues([...exported.map(({ value }) => value), defineOverride(written ?? {})]);
  const inherits =
    isPartial({ ...own, key, blocked: false }) &&
    !own.unlimited &&
    !own.hidesWritten &&
    !written?.limits;
  if (!inherits || !isPattern(key) || !overlapsAnother(key)) return { ...lasting, leftOut };

  const { limits, only, plan, ...rest } = lasting;
  return {
    ...rest,
    leftOut: cells.filter((cell) => leftOut.includes(cell) || groupOf(cell.value) === "limits"),
  };
}

/**
 * Leaves out the stale limits of an override: those that replaced a limit which the policy no longer has. A file would
 * reject them, or apply them to the policy's single limit. `exported` is undefined if nothing is left of the override.
 */
export function dropStaleLimits(
  policy: LivePolicy,
  override: OverrideOptions,
): { exported: OverrideOptions | undefined; hadStaleLimits: boolean } {
  const unchanged = { exported: override, hadStaleLimits: false };
  // With `only`, the limits stand alone, and need not match those of the policy.
  if (override.limits === undefined || override.only) return unchanged;

  const kept = override.limits.filter((limit) => {
    const unknownNames = policy.findUnknown({ ...override, limits: [limit] });
    const isStale = unknownNames.length > 0 && isNamedAfterAnotherLimit(limit);
    return !isStale;
  });
  if (kept.length === override.limits.length) return unchanged;

  const limits = kept.length > 0 ? kept : undefined;
  const isEmpty =
    limits === undefined &&
    override.plan === undefined &&
    override.billingDay === undefined &&
    !override.blocked;
  const exported = isEmpty ? undefined : ({ ...override, limits } as OverrideOptions);
  return { exported, hadStaleLimits: true };
}

/**
 * A limit without a name has a generated id, such as "/1m" for one per minute. When an override is saved, each of its
 * limits is named after the limit that it replaces. So a limit per hour with the name "/1m" stands for another one.
 */
function isNamedAfterAnotherLimit(limit: Limit): boolean {
  const isChosenName = limit.name !== undefined && !limit.name.includes("/");
  if (isChosenName) return false;

  const ownId = readLimitId({ ...limit, name: undefined });
  return limit.name !== ownId;
}
