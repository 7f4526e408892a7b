// Warns if the `regions` of a policy cannot split one of its limits well. Each region gets whole units, and at least
// one, so the parts of a small limit may not add up to it. For example, three equal regions allow 1 + 1 + 1 = 3 units,
// whether the limit is 2 or 5.

import { show } from "../../options/problem.ts";
import type { LimitSet } from "../limit-set.ts";
import { partOfLimit } from "./share.ts";

/** The share of a limit that rounding may lose without a warning. */
const MAX_LOSS = 0.1;

/** Returns a warning for the first limit whose parts allow more than it does, or much less. */
export function findUnevenSplit({ base, limits, names }: LimitSet) {
  const { regions } = base.settings;
  if (regions === undefined) return undefined;

  const weights = Object.values(regions);
  const totalWeight = sumOf(weights);
  for (const [index, limit] of limits.entries()) {
    const parts = weights.map((weight) => partOfLimit(limit, weight, totalWeight).limit);
    const total = sumOf(parts);
    const isCloseEnough = total <= limit.limit && total >= (1 - MAX_LOSS) * limit.limit;
    if (isCloseEnough) continue;

    const message =
      `The regions of policy ${base.name} cannot split its limit ${show(names[index])} of ${limit.limit}: they ` +
      `allow ${parts.join(" + ")} = ${total}. Move that limit to a policy without regions, on a store that all ` +
      "regions share, or choose a limit that the weights split into whole numbers.";
    return { code: "TIDEGATE_UNEVEN_SPLIT", message };
  }
  return undefined;
}

function sumOf(numbers: readonly number[]): number {
  return numbers.reduce((sum, number) => sum + number, 0);
}
