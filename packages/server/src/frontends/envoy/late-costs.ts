// Recognises a cost that comes after the response. Under a budget, such as the tokens of a language model, a gateway
// first sends a cost of 0, and later the true cost. Nothing else marks that second call. As an ordinary check, it would
// take nothing if it did not fit, so the budget would never be used up.

import { countedKey } from "tidegate/internal/options";
import { RecentMap } from "../../base/recent-map.ts";
import type { DescriptorCall } from "./ask-limiter.ts";

/** One cost follows each peek, unless its request is denied or fails. */
const MAX_EXPECTED_COSTS = 1_000;
const MAX_KEYS = 50_000;

export class LateCosts {
  /** By policy and key, so that one caller's cost of 0 changes nothing for the others. */
  readonly #expected = new RecentMap<number>(MAX_KEYS);

  /** Turns each check into a charge if Envoy has named its cost, and has peeked at its key before. */
  markCharges(calls: readonly DescriptorCall[]): void {
    for (const call of calls) {
      if (!call.namesCost || call.kind === "refund") continue;

      const id = `${call.request.policy} ${countedKey(call.request.key)}`;
      const expected = this.#expected.get(id) ?? 0;
      if (call.kind === "peek") {
        this.#expected.set(id, Math.min(expected + 1, MAX_EXPECTED_COSTS));
      } else if (expected > 0) {
        this.#expected.set(id, expected - 1);
        call.kind = "charge";
      }
    }
  }
}
