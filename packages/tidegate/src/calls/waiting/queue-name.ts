// A job waits only behind jobs under the same limits. So a key has a wait queue for each plan or list of limits, and
// for each combination of units. The queues of one plan take turns through the store, as processes do.

import { stringifyLimits } from "../../policy/plans.ts";
import { type CheckRequest, validateKey } from "../../policy/request.ts";

/** Returns "policy:key", and the terms of the request on a further line. */
export function queueNameOf(request: CheckRequest): string {
  const { policy = "", key, plan, limits } = request;
  const terms = [limits ? stringifyLimits(limits) : String(plan), ...unitsNeededBy(request)];
  return `${policy}:${validateKey(key)}\n${JSON.stringify(terms)}`;
}

/** Returns the "policy:key" of a queue. */
export function keyOfQueue(name: string): string {
  return name.slice(0, name.lastIndexOf("\n"));
}

/** A cost that is a plain number names no unit. */
export function unitsNeededBy({ cost }: CheckRequest): string[] {
  return Object.entries(cost ?? {})
    .flatMap(([unit, amount]) => (amount ? unit : []))
    .sort();
}
