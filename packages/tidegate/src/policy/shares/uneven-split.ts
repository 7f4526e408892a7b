// Each region gets whole units, and at least one. So the parts of a small limit may not add up to it.

import { show } from "../../options/problem.ts";
import type { LimitSet } from "../limit-set.ts";
import { partOfLimit } from "./share.ts";

/** The share of a limit that rounding may lose without a warning. */
const MAX_LOSS = 0.1;

/** Returns a warning if the policy's `regions` cannot split one of these limits. */
export function findUnevenSplit({ base, limits, names }: LimitSet) {
  if (base.settings.regions === undefined) return undefined;
  const weights = Object.values(base.settings.regions);
  const whole = weights.reduce((sum, weight) => sum + weight);
  for (const [index, limit] of limits.entries()) {
    const parts = weights.map((weight) => partOfLimit(limit, weight, whole).limit);
    const total = parts.reduce((sum, units) => sum + units);
    if (total <= limit.limit && total >= (1 - MAX_LOSS) * limit.limit) continue;
    const message =
      `The regions of policy ${base.name} cannot split its limit ${show(names[index])} of ${limit.limit}: they ` +
      `allow ${parts.join(" + ")} = ${total}. Move that limit to a policy without regions, on a store that all ` +
      "regions share, or choose a limit that the weights split into whole numbers.";
    return { code: "TIDEGATE_UNEVEN_SPLIT", message };
  }
  return undefined;
}
