// Puts an operator's changes of one key on top of its written override, the one from the configuration file or the
// code. Each setting is decided on its own: the block, the plan, the billing day, and each limit. A temporary change
// wins over a standing one, and that wins over the written override.

import { readLimitId, validateLimit } from "../../algorithms/limits.ts";
import { readInstant } from "../../options/instant.ts";
import { type ChangedOverride, setsLimits } from "./overrides.ts";

/** The values that one change gives a key until one end. `blocked: false` lifts the written block. */
export interface OverrideLayer {
  readonly override: ChangedOverride;
  /** The operator's change. The library only hands it back. */
  readonly change: unknown;
  /** Only from version 0.2: a block of a bare "*" wins over more specific overrides. */
  readonly blocksAll?: boolean | undefined;
  /** Only from version 0.2: its limits hide those of the written override and of patterns. */
  readonly hidesWritten?: boolean | undefined;
  /** Only from before version 0.4: its limits or `unlimited` are a rank of their own, above the layers that follow. */
  readonly isOwnRank?: boolean | undefined;
}

/** An override, and the layer that has caused it. That is undefined if the written override applies as it is. */
export interface Outcome {
  readonly override: ChangedOverride;
  readonly layer: OverrideLayer | undefined;
}

/** Whether the policy accepts a combination. `culprit` is the layer that is left out if it does not. */
export type FitsPolicy = (combined: ChangedOverride, culprit?: OverrideLayer) => boolean;

/** The settings that decide a key's limits. */
type Terms = Pick<ChangedOverride, "plan" | "limits" | "off" | "only" | "unlimited">;

/** If a key's settings do not fit together, it loses the first of these without which they do. */
const SUSPECTS = ["off", "plan", "limits"] as const;

/**
 * Returns a key's override at a time, and those that follow as each one ends. For example, a key on the plan "pro" that
 * is blocked until noon gets [blocked until noon, plan "pro"].
 * @param written the chain of the written overrides.
 * @param layers in the order of their precedence.
 */
export function stackLayers(
  written: readonly ChangedOverride[],
  layers: readonly OverrideLayer[],
  fromUs: number,
  fits: FitsPolicy,
): Outcome[] {
  const current = written.find((override) => endOf(override) > fromUs);
  const lasting = layers.filter(({ override }) => endOf(override) > fromUs);
  const sources = [...lasting.map(({ override }) => override), ...(current ? [current] : [])];
  const [firstToEnd] = sources.sort((a, b) => endOf(a) - endOf(b));
  if (firstToEnd === undefined) return [];

  // Most keys have only a plan. Using its object saves 100,000 copies.
  if (sources.length === 1 && isPlanOnly(firstToEnd) && written.length === 0) {
    return [{ override: firstToEnd, layer: lasting[0] }];
  }

  const { key, until } = firstToEnd;
  const { values, layer } = resolve(key, current, lasting, fits);
  const later = until === undefined ? [] : stackLayers(written, layers, endOf(firstToEnd), fits);
  if (Object.keys(values).length === 0) return later;

  // The end of a covered value changes nothing, as that of a trial plan during a block.
  const override = { key, ...values };
  const [next] = later;
  if (next && next.layer === layer && hasSameValues(next.override, override)) return later;
  return [{ override: until === undefined ? override : { ...override, until }, layer }, ...later];
}

function hasSameValues(a: ChangedOverride, b: ChangedOverride): boolean {
  const asText = ({ key: _, until: __, ...values }: ChangedOverride) => JSON.stringify(values);
  return asText(a) === asText(b);
}

function resolve(
  key: string,
  written: ChangedOverride | undefined,
  layers: readonly OverrideLayer[],
  fits: FitsPolicy,
): { values: Omit<ChangedOverride, "key">; layer: OverrideLayer | undefined } {
  const layerWith = (field: keyof ChangedOverride) =>
    layers.find(({ override }) => override[field]);
  const billingDay = (layerWith("billingDay")?.override ?? written)?.billingDay;
  const day = billingDay === undefined ? {} : { billingDay };

  const lift = layers.find(({ override }) => override.blocked === false);
  if (layerWith("blocked") || (written?.blocked && !lift)) {
    return { values: { blocked: true, ...day }, layer: layerWith("blocked") };
  }

  const terms = combineTerms(written, layers);
  const isValid = (tried: Terms) => !(tried.limits || tried.off) || fits({ key, ...tried });
  const suspects = SUSPECTS.flatMap((field) => layerWith(field) ?? []);
  if (suspects.length > 0 && !isValid(terms)) {
    const without = (suspect: OverrideLayer) => layers.filter((layer) => layer !== suspect);
    const culprit =
      suspects.find((suspect) => isValid(combineTerms(written, without(suspect)))) ?? suspects[0]!;
    // This call reports the culprit.
    fits({ key, ...terms }, culprit);
    return resolve(key, written, without(culprit), fits);
  }

  const ofLimits = terms.unlimited
    ? layerWith("unlimited")
    : layers.find(({ override }) => override.limits ?? override.off);
  return {
    values: { ...terms, ...day, ...(lift && !setsLimits(terms) && { blocked: false }) },
    layer: ofLimits ?? (terms.plan ? layerWith("plan") : (layerWith("billingDay") ?? lift)),
  };
}

function combineTerms(written: Terms = {}, layers: readonly OverrideLayer[]): Terms {
  const standing = layers.filter(({ override }) => override.until === undefined);
  const temporary = layers.filter(({ override }) => override.until !== undefined);
  const isHidden = layers.some(({ hidesWritten }) => hidesWritten);
  const lowest = isHidden ? withoutLimits(written) : written;
  const ranks = [...toRanks(temporary), ...toRanks(standing)];
  return inForce(ranks.reduceRight((lower, upper) => overlay(upper, lower), lowest));
}

function toRanks(layers: readonly OverrideLayer[]): Terms[] {
  const ranks = Map.groupBy(layers, (layer) => (layer.isOwnRank ? layer : "shared"));
  return Array.from(ranks.values(), (rank) => joinTerms(rank.map(({ override }) => override)));
}

/** Joins values of the same rank. If two are for one setting, the first wins. */
function joinTerms(all: readonly Terms[]): Terms {
  const { limits: _, off: __, ...others }: Terms = Object.assign({}, ...all.toReversed());
  return { ...others, ...all.reduce(mergeRows, {}) };
}

/** `only` and `unlimited` switch off the limits below them. `only: false` drops a lower list with `only`. */
function overlay(upper: Terms, below: Terms): Terms {
  const lower = upper.only === false && below.only ? withoutLimits(below) : below;
  const plan = upper.plan ?? lower.plan;
  const withPlan = plan === undefined ? {} : { plan };

  if (!upper.limits && !upper.off && !upper.unlimited) return { ...lower, ...withPlan };
  if (upper.only || upper.unlimited) return { ...upper, ...withPlan };
  return { ...withPlan, ...mergeRows(upper, lower), ...(lower.only && { only: true }) };
}

/** Each limit is on or off as `upper` has it, or else as `lower` has it. */
function mergeRows(upper: Terms, lower: Terms): Terms {
  const limitsOf = ({ limits = [] }: Terms) => limits.flatMap(validateLimit);
  const byId = new Map(limitsOf(lower).map((limit) => [readLimitId(limit), limit]));
  const off = new Set([...(lower.off ?? []), ...(upper.off ?? [])]);
  for (const id of upper.off ?? []) byId.delete(id);
  for (const limit of limitsOf(upper)) {
    byId.set(readLimitId(limit), limit);
    off.delete(readLimitId(limit));
  }
  return {
    ...(byId.size > 0 && { limits: [...byId.values()] }),
    ...(off.size > 0 && { off: [...off] }),
  };
}

/** Leaves out the settings that have no effect, such as a plan under `only`. */
function inForce({ plan, limits, off, only, unlimited }: Terms): Terms {
  if (unlimited) return { unlimited };
  // If all of these limits are switched off, the empty list does not fit the policy.
  if (only) return { limits: limits ?? [], only };
  return { ...(plan && { plan }), ...(limits && { limits }), ...(off && { off }) };
}

function withoutLimits({ plan }: Terms): Terms {
  return plan === undefined ? {} : { plan };
}

/** Completes a partial override with the plan and the other limits of a pattern. It gets the earlier end. */
export function completeWith(upper: ChangedOverride, lower: ChangedOverride): ChangedOverride {
  const { limits: _, off: __, ...rest } = upper;
  const until = endOf(lower) < endOf(upper) ? { until: lower.until! } : {};
  return { ...rest, ...inForce(overlay(upper, lower)), ...until };
}

/** Whether an override changes some limits, and does not say where the others come from. */
export function isPartial({ limits, off, only, plan, blocked }: ChangedOverride): boolean {
  return (limits ?? off) !== undefined && !only && plan === undefined && !blocked;
}

/** Whether an override assigns a plan without an exception, as a row of an `overridesFile` does. */
export function isPlanOnly({ plan, ...others }: Omit<ChangedOverride, "key">): boolean {
  return plan !== undefined && !setsLimits(others);
}

function endOf({ until }: ChangedOverride): number {
  return readInstant("until", until);
}
