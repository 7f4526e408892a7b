// Applies the option `regions`, which splits the limits of a policy by fixed weights. With `{ eu: 3, us: 1 }` and a
// limit of 1,000, the nodes in "eu" share 750 units and those in "us" 250. So the regions need no common store.

import { isRecord, optionError, positiveInteger } from "../../options/options.ts";
import { show } from "../../options/problem.ts";
import type { PolicyBase } from "../policy-settings.ts";
import { partOfLimit } from "./share.ts";

const MAX_WEIGHT = 1_000;

/**
 * Returns the policy with a `partOf` that reduces any limit to the part of `region`; unchanged if it has no regions.
 * @throws TidegateError INVALID_OPTION naming the option, if a weight is invalid or the region has none.
 */
export function inRegion(base: PolicyBase, region: string): PolicyBase {
  const { regions } = base.settings;
  if (regions === undefined) return base;

  const field = ["policies", base.name, "regions"];
  if (!isRecord(regions)) {
    throw optionError(field, "an object with a weight for each region", regions);
  }

  const weights = new Map<string, number>();
  let totalWeight = 0;
  for (const [name, value] of Object.entries(regions)) {
    const weight = positiveInteger([...field, name], value, MAX_WEIGHT);
    weights.set(name, weight);
    totalWeight += weight;
  }

  const ownWeight = weights.get(region);
  if (ownWeight === undefined) {
    const expected = `an object with a weight for the limiter's region ${show(region)}`;
    throw optionError(field, expected, regions);
  }
  return { ...base, partOf: (limit) => partOfLimit(limit, ownWeight, totalWeight) };
}
