// The keys whose last decision showed a higher limit than their policy has, from an override or a grant. The client's
// copy of the policies lacks both, so counting such a key under "local" would deny a customer within its own limit.

import type { CheckRequest, Decision, LimitDescription } from "tidegate";
import { setNewest } from "tidegate/internal/platform";
import { nameOfKey } from "./request-names.ts";

const MAX_KEYS = 100_000;

export class RaisedKeys {
  readonly #names = new Map<string, true>();

  has(request: CheckRequest): boolean {
    return request.limits === undefined && this.#names.has(nameOfKey(request));
  }

  /** @param common the limits of the request's policy or plan. */
  observe(request: CheckRequest, decision: Decision, common: readonly LimitDescription[]): void {
    if (isRaised(decision, common)) setNewest(this.#names, nameOfKey(request), true, MAX_KEYS);
    else if (this.#names.size > 0) this.#names.delete(nameOfKey(request));
  }
}

/** A limit with a new name replaces all common ones, so it is compared with each. */
function isRaised({ limitName, limit }: Decision, common: readonly LimitDescription[]): boolean {
  const namesake = common.find(({ name }) => name === limitName);
  return namesake ? limit > namesake.limit : common.some((other) => limit > other.limit);
}
