// Puts an operator's changes of one key on top of its written override, the one from the configuration file or the
// code. Each change is a "layer", and is a billing day, a plan, or an exception to the plan: a block, `unlimited`, or
// limits.
//
// The three are independent. Each comes from the first layer of its sort that has not ended, or else from the written
// override. So a temporary exception does not remove the plan, and a new plan does not lift a block. Nor do new
// limits: a written block covers every other exception. Limits without `only` change just their own numbers, and leave
// the others to the exception below them.

import { readLimitId, validateLimit } from "../../algorithms/limits.ts";
import { readInstant } from "../../options/instant.ts";
import type { OverrideOptions } from "../policy-options.ts";
import { isDayOnly, withoutBillingDay } from "./overrides.ts";

export interface OverrideLayer {
  readonly override: OverrideOptions;
  /** The operator's change. The library only hands it back. */
  readonly change: unknown;
  /** Whether a block of a bare "*" wins over more specific overrides, as those that version 0.2 has stored do. */
  readonly blocksAll?: boolean | undefined;
  /** Whether its limits leave the key's others to the written override or a pattern. Those of version 0.2 hide them. */
  readonly inherits?: boolean | undefined;
  /** Whether its limits were set together with a plan, which no plan or `only` below them may then hide. */
  readonly withPlan?: boolean | undefined;
}

/** An override, and the layer that has caused it. That is undefined if the written override applies as it is. */
export interface Outcome {
  readonly override: OverrideOptions;
  readonly layer: OverrideLayer | undefined;
}

/** Whether the policy accepts a combination. `plan` is the layer that is left out if it does not, if that is a plan. */
export type FitsPolicy = (combined: OverrideOptions, plan?: OverrideLayer) => boolean;

/**
 * Returns a key's override at a time, and those that follow as each one ends. For example, a key on the plan "pro" that
 * is blocked until noon gets [blocked until noon, plan "pro"].
 * @param written the chain of the written overrides.
 * @param layers in the order of their precedence.
 */
export function stackLayers(
  written: readonly OverrideOptions[],
  layers: readonly OverrideLayer[],
  fromUs: number,
  fits: FitsPolicy,
): Outcome[] {
  const first = resolve(
    written.find((override) => endOf(override) > fromUs),
    layers.filter(({ override }) => endOf(override) > fromUs),
    fits,
  );
  if (first === undefined) return [];
  if (first.override.until === undefined) return [first];
  return [first, ...stackLayers(written, layers, endOf(first.override), fits)];
}

function resolve(
  written: OverrideOptions | undefined,
  layers: readonly OverrideLayer[],
  fits: FitsPolicy,
): Outcome | undefined {
  const dayLayer = layers.find(({ override }) => isDayOnly(override));
  const others = layers.filter(({ override }) => !isDayOnly(override));
  const outcome = resolveLimits(withoutBillingDay(written), others, fits);

  const source = dayLayer?.override ?? written;
  if (source?.billingDay === undefined) return outcome;

  const { key, billingDay } = source;
  const override = endingWithFirst({ key, ...outcome?.override, billingDay }, source);
  // A written block must not seem to come from an operator's billing day.
  return { override, layer: outcome?.layer ?? (override.blocked ? undefined : dayLayer) };
}

function resolveLimits(
  written: OverrideOptions | undefined,
  layers: readonly OverrideLayer[],
  fits: FitsPolicy,
): Outcome | undefined {
  const exceptions = layers.filter(({ override }) =>
    written?.blocked ? override.blocked : !isPlanOnly(override),
  );
  const exception = mergeExceptions(exceptions, written, fits);
  const combine = (plan?: OverrideLayer): Outcome | undefined => {
    const override = combineOverrides(written, plan?.override, exception);
    const layer = override === written ? undefined : (exceptions[0] ?? plan);
    return override === undefined ? undefined : { override, layer };
  };

  const plan = layers.find(({ override }) => isPlanOnly(override));
  const outcome = combine(plan);
  const mayMisfit = plan !== undefined && outcome?.override.limits !== undefined;
  return mayMisfit && !fits(outcome.override, plan) ? combine() : outcome;
}

/** Returns the first exception. If it only replaces some limits, it also gets the other limits of those below it. */
function mergeExceptions(
  [first, ...others]: readonly OverrideLayer[],
  written: OverrideOptions | undefined,
  fits: FitsPolicy,
): OverrideOptions | undefined {
  const upper = first?.override;
  if (upper === undefined || !isPartial(upper)) return upper;

  // combineOverrides() chooses between the written plan and a changed one.
  const inherited = first?.inherits && written ? withoutPlan(written) : undefined;
  const lower = mergeExceptions(others, written, fits) ?? inherited;
  if (lower?.limits === undefined || (first?.withPlan && lower.only)) return upper;

  const merged = overlay(upper, first?.withPlan ? withoutPlan(lower) : lower);
  return fits(merged) ? merged : upper;
}

function withoutPlan({ plan: _, ...rest }: OverrideOptions): OverrideOptions {
  return rest;
}

/** Whether an override replaces some limits, and does not say where the others come from. */
export function isPartial({ limits, only, plan, blocked }: OverrideOptions): boolean {
  return limits !== undefined && !only && plan === undefined && !blocked;
}

/** Completes a partial override with the plan, the `only` and the other limits of the one below it. */
export function overlay(upper: OverrideOptions, lower: OverrideOptions): OverrideOptions {
  const { plan, only, limits: lowerLimits = [] } = lower;
  const limits = [...lowerLimits, ...upper.limits!].flatMap(validateLimit);
  const byId = new Map(limits.map((limit) => [readLimitId(limit), limit]));
  const merged = { ...upper, ...(plan && { plan }), ...(only && { only }) };
  return endingWithFirst({ ...merged, limits: [...byId.values()] }, lower);
}

/** Returns the override in force for a key. */
function combineOverrides(
  written: OverrideOptions | undefined,
  changedPlan: OverrideOptions | undefined,
  changedException: OverrideOptions | undefined,
): OverrideOptions | undefined {
  if (changedException !== undefined) {
    const namesPlan = changedException.plan !== undefined;
    return namesPlan ? changedException : addPlan(changedException, changedPlan ?? written);
  }
  if (changedPlan === undefined) return written;

  const hasWrittenException = written !== undefined && !isPlanOnly(written);
  return hasWrittenException ? addPlan(written, changedPlan) : changedPlan;
}

/** Puts an exception on top of a plan. */
function addPlan(exception: OverrideOptions, base: OverrideOptions | undefined): OverrideOptions {
  // No limit of a plan remains under a block, under `unlimited`, or under limits that are marked `only`.
  const replacesAllLimits = exception.blocked || exception.unlimited || exception.only;
  if (base?.plan === undefined || replacesAllLimits) return exception;

  return endingWithFirst({ ...exception, plan: base.plan }, base);
}

/** A combination of two overrides ends with the earlier one. */
function endingWithFirst(combined: OverrideOptions, other: OverrideOptions): OverrideOptions {
  return endOf(other) < endOf(combined) ? { ...combined, until: other.until! } : combined;
}

/** Whether an override assigns a plan without an exception, as a row of an `overridesFile` does. */
export function isPlanOnly(override: Omit<OverrideOptions, "key">): boolean {
  const { plan, limits, blocked, unlimited } = override;
  return plan !== undefined && limits === undefined && !blocked && !unlimited;
}

function endOf({ until }: OverrideOptions): number {
  return readInstant("until", until);
}
