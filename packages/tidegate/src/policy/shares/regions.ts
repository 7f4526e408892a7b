// Regions that split the limits of a policy by fixed weights.

import { isRecord, optionError, positiveInteger } from "../../options/options.ts";
import { show } from "../../options/problem.ts";
import type { PolicyBase } from "../policy-options.ts";
import { partOfLimit } from "./share.ts";

const MAX_WEIGHT = 1_000;

/**
 * Returns a policy as a node in `region` has it.
 * @throws TidegateError INVALID_OPTION naming the option, if a weight is invalid or the region has none.
 */
export function inRegion(base: PolicyBase, region: string): PolicyBase {
  const { regions } = base.settings;
  if (regions === undefined) return base;
  const field = ["policies", base.name, "regions"];
  if (!isRecord(regions)) {
    throw optionError(field, "an object with a weight for each region", regions);
  }
  let whole = 0;
  let weight: number | undefined;
  for (const [name, value] of Object.entries(regions)) {
    const checked = positiveInteger([...field, name], value, MAX_WEIGHT);
    whole += checked;
    if (name === region) weight = checked;
  }
  if (weight !== undefined)
    return { ...base, partOf: (limit) => partOfLimit(limit, weight, whole) };
  const expected = `an object with a weight for the limiter's region ${show(region)}`;
  throw optionError(field, expected, regions);
}
