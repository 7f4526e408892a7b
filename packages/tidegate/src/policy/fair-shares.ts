// A fair share has one bucket for all keys, so only the policy's own limits say how large it is. Plans, overrides and
// requests get its options from there, and can neither split, enlarge nor leave it.

import type { Limit } from "../algorithms/algorithms.ts";
import { optionError } from "../options/options.ts";
import { type FieldName, invalid, pathOf, show } from "../options/problem.ts";

type FairShare = Extract<Limit, { algorithm: "fair-share" }>;

function isShare(limit: Limit): limit is FairShare {
  return limit?.algorithm === "fair-share";
}

/**
 * Returns limits whose fair shares have the options of their bucket.
 * @param ownLimits the policy's own limits.
 * @param isWhole whether no other limits stay in force. The fair shares that the list leaves out are then added.
 * @throws TidegateError INVALID_OPTION with a path that starts with `field`.
 */
export function completeShares(
  field: FieldName,
  limits: readonly Limit[],
  ownLimits: readonly Limit[],
  isWhole = true,
): readonly Limit[] {
  if (!Array.isArray(limits) || limits.length === 0) return limits;
  const shares = ownLimits.filter(isShare);
  const named = limits.map((limit: Limit, index) => {
    if (!isShare(limit)) return limit;
    const common =
      shares.find(({ unit }) => unit === limit.unit) ??
      (limit.unit === undefined && shares.length === 1 ? shares[0] : undefined);
    if (common === undefined) {
      const wrong = "needs a fair share with the same unit in the policy's own limits";
      throw invalid({ path: pathOf(field, index), wrong, got: show(limit) });
    }
    for (const option of ["capacity", "refill"] as const) {
      const path = pathOf(field, index, option);
      if (common[option] === undefined)
        throw optionError(path, "set in the policy's own limits", undefined);
      if (limit === common || (limit[option] ?? common[option]) === common[option]) continue;
      const expected = `left out or ${show(common[option])}, because all keys share one bucket`;
      throw optionError(path, expected, limit[option], "set weight or guaranteed instead");
    }
    const { capacity, refill, unit, name } = common;
    return { ...limit, capacity, refill, unit, name: limit.name ?? name };
  });
  const isLeftOut = ({ unit }: Limit) =>
    !named.some((limit) => isShare(limit) && limit.unit === unit);
  return isWhole ? [...named, ...shares.filter(isLeftOut)] : named;
}
