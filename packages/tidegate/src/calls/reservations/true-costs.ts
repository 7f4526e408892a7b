// Reads `used`, the argument of settle() with the true cost of a reservation. It is one cost for all its requests, or a
// list with one for each. Where it gives no amount, the estimate stays.
//
// Stores count in "parts": one for each policy, unit and key. For example, two requests have reserved 100 and 50 tokens
// for the same key, and so share a part. If `used` is [80, undefined], that part has used 130.

import type { Cost, Used } from "../../limiter.ts";
import { costOf, unitsOf } from "../../policy/limit-set.ts";
import { isList, requestError, validateCost, validateUnits } from "../../policy/request.ts";
import type { CallPart } from "../../ports/store.ts";
import { rejectMisspeltUnit } from "../requests/cost-units.ts";
import type { PartList } from "../requests/parts.ts";

/** @throws TidegateError INVALID_REQUEST */
export function validateUsed({ requests }: PartList, used: Used): void {
  if (!isList(used)) {
    if (used !== undefined) validateCost(used, "used");
    // One cost for several requests has the units of them all, so an unknown unit proves nothing there.
    if (requests.length === 1) rejectMisspeltUnit(requests[0]!, used, "used");
    return;
  }

  if (used.length !== requests.length) {
    throw requestError("used", `one cost, or a list of ${requests.length}`, used);
  }
  for (const [index, cost] of used.entries()) {
    if (cost !== undefined) validateCost(cost, ["used", index]);
    rejectMisspeltUnit(requests[index]!, cost, "used");
  }
}

/**
 * Sets `used` in each part whose true cost is given. If several requests share a part, it gets their sum, in which a
 * request without a true cost counts with its estimate.
 */
export function setUsedInParts({ requests }: PartList, used: Used): void {
  const sums = new Map<CallPart, number>();

  for (const [index, { request, parts }] of requests.entries()) {
    const trueCost: Cost | undefined = isList(used) ? used[index] : used;
    for (const part of parts) {
      const trueUnits = trueCost === undefined ? undefined : unitsOf(part.policy, trueCost);
      const sum = (sums.get(part) ?? 0) + (trueUnits ?? costOf(part.policy, request.cost));
      sums.set(part, sum);

      const hasTrueCost = trueUnits !== undefined || part.used !== undefined;
      if (hasTrueCost) {
        validateUnits(sum, "used");
        part.used = sum;
      }
    }
  }
}
