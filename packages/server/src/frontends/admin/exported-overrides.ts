// Chooses the overrides for an exported configuration file. They differ from those in force in two ways: the file must
// still be right when a temporary change has ended, and it cannot have limits that no longer fit their policy.

import type { Limit, OverrideOptions } from "tidegate";
import { isPartial, isPattern, readLimitId } from "tidegate/internal/options";
import {
  type Change,
  defineOverride,
  isSameSort,
  type LivePolicy,
  type OverrideDefinition,
  overrideSetBy,
  splitOverride,
  untilOf,
} from "tidegate-control";
import type { Control } from "../../node/changes/control.ts";
import { overridesAt } from "../../node/reports/pages.ts";
import { overlapInPart } from "./pattern-overlap.ts";

export type ExportedOverride = OverrideOptions & {
  /** Set if a temporary block or limit is in force instead of this override. */
  readonly isTemporarilyReplaced?: true;
  /** The changes that stay in the log, because the key's entry in a file cannot express them. */
  readonly leftOut?: readonly Change[];
};

/**
 * Lists one override for each key, with its standing block, limits, plan and billing day. For example, a key with the
 * plan "pro" that is blocked for an hour is listed with its plan. That block stays in the log of changes.
 */
export function* listLastingOverrides(
  { policies, changes }: Control,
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
    const layers = changes.log.allLayersOf(name, key, nowMs);
    if (layers.length === 0) {
      yield override;
      continue;
    }

    const lasting = combineLasting(policy, override, layers, nowMs);
    const variesByKey =
      isPattern(key) && inheritsLimits(policy, key, layers) && overlapsAnother(key);
    yield variesByKey ? leaveOutLimits(lasting, layers) : lasting;
  }
}

/** Whether a key's changes leave its other limits to the next pattern that matches. */
function inheritsLimits(policy: LivePolicy, key: string, layers: readonly Change[]): boolean {
  const standing = layers.map(definitionOf).filter(({ until }) => until === undefined);
  const written = policy.overrides.writtenOf(key).map(({ options }) => options);
  return (
    layers.some((layer) => layer.inherits && isPartial(overrideSetBy(layer))) &&
    !standing.some(({ plan, only, unlimited }) => plan || only || unlimited) &&
    !written.some(({ plan, limits }) => plan || limits)
  );
}

/**
 * A raise of "org7:*" leaves "org7:admin" the plan of "*:admin". In a file, the raise would hide that plan, so it stays
 * in the log.
 */
function leaveOutLimits(
  { limits, only, plan, ...rest }: ExportedOverride,
  layers: readonly Change[],
): ExportedOverride {
  const raises = layers.filter((layer) => definitionOf(layer).limits !== undefined);
  return { ...rest, leftOut: [...new Set([...(rest.leftOut ?? []), ...raises])] };
}

function definitionOf({ after }: Change): OverrideDefinition {
  return after as OverrideDefinition;
}

function combineLasting(
  { overrides }: LivePolicy,
  inForce: OverrideOptions,
  layers: readonly Change[],
  nowMs: number,
): ExportedOverride {
  const { key } = inForce;
  const standing = layers.filter((layer) => definitionOf(layer).until === undefined);
  const remark = standing.length < layers.length && { isTemporarilyReplaced: true as const };

  // An entry has one end for all its parts. A temporary one of the file is in no change, so the file must keep it.
  const written = overrides.writtenOf(key)[0]?.options;
  if (written?.until !== undefined && untilOf(written) > nowMs) {
    const isReplaced = splitOverride(defineOverride(written)).every((part) =>
      standing.some((layer) => isSameSort(definitionOf(layer), part)),
    );
    if (!isReplaced) return { ...written, ...remark, leftOut: standing };
  }

  const lasting = overrides.standingOf(key);
  if (lasting !== undefined) return { ...lasting, ...remark };

  const last = overrides.lastOf(key) ?? inForce;
  return overrides.chainOf(key).length > 1 ? { ...last, ...remark } : last;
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
