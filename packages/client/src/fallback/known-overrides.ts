// The overrides that the service has reported with its answers, so that describe() can show a key's own limits.

import type { CheckRequest, LimitChoice, PolicyDescription } from "tidegate";
import { countedKey } from "tidegate/internal/options";
import { setNewest } from "tidegate/internal/platform";
import type { BatchAnswer } from "../protocol.ts";

/** Keys whose override is remembered. A forgotten one returns with the next answer for its key. */
const MAX_OVERRIDES = 10_000;

export class KnownOverrides {
  readonly #byRequest = new Map<string, PolicyDescription>();

  find(policy: string, key: string, choice?: LimitChoice): PolicyDescription | undefined {
    if (this.#byRequest.size === 0) return undefined;
    return this.#byRequest.get(overrideKeyOf({ ...choice, policy, key }));
  }

  /** Stores the overrides of an answer, and deletes those that have ended. */
  update(requests: readonly CheckRequest[], { overrides }: BatchAnswer): void {
    if (overrides === undefined && this.#byRequest.size === 0) return;

    for (const [index, request] of requests.entries()) {
      const name = overrideKeyOf(request);
      const override = overrides?.[index];
      if (override) setNewest(this.#byRequest, name, override, MAX_OVERRIDES);
      else this.#byRequest.delete(name);
    }
  }
}

function overrideKeyOf({ policy, key, plan, limits }: CheckRequest): string {
  return countedKey(JSON.stringify([policy, key, plan, limits]));
}
