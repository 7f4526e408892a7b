// Regions that split the limits of a policy by fixed weights.

import { optionError, positiveInteger } from "../options/options.ts";
import { type FieldName, pathOf, show } from "../options/problem.ts";

const MAX_WEIGHT = 1_000;

/** `weight` parts out of `whole`. */
export interface Weight {
  readonly weight: number;
  readonly whole: number;
}

/**
 * Returns the weight of `region` and the sum of all weights; undefined if the limits are not split.
 * @throws TidegateError INVALID_OPTION naming the option, if a weight is invalid or the region has none.
 */
export function validateRegions(
  field: FieldName,
  regions: unknown,
  region: string,
): Weight | undefined {
  if (regions === undefined) return undefined;
  if (typeof regions !== "object" || regions === null || Array.isArray(regions)) {
    throw optionError(field, "an object with a weight for each region", regions);
  }
  let whole = 0;
  let weight: number | undefined;
  for (const [name, value] of Object.entries(regions)) {
    const checked = positiveInteger(pathOf(field, name), value, MAX_WEIGHT);
    whole += checked;
    if (name === region) weight = checked;
  }
  if (weight !== undefined) return { weight, whole };
  const expected = `an object with a weight for the limiter's region ${show(region)}`;
  throw optionError(field, expected, regions);
}
