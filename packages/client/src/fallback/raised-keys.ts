// The keys whose last decision showed a higher limit than their policy has, from an override or a grant. The client's
// copy of the policies lacks both, so counting such a key by that copy would deny a customer within its own limit.
// clients/README.md has the rules, which all clients follow.

import type { CheckRequest, Decision, LimitDescription } from "tidegate";
import {
  isListChoice,
  type Part,
  type Policy,
  partOfLimit,
  withOtherLimits,
} from "tidegate/internal";
import { MAX_UNITS } from "tidegate/internal/options";
import { setNewest } from "tidegate/internal/platform";
import { nameOfKey } from "./request-names.ts";

const MAX_KEYS = 100_000;

/** The numbers of a key's last decision. `remaining` is 0 if it shows nothing about the other limits. */
type Raise = Pick<Decision, "limitName" | "limit" | "remaining">;

export class RaisedKeys {
  /** By the policy and key of the request. */
  readonly #unlimited = new Map<string, true>();
  /** By the policy and key of the decision, under which the local limiter counts. */
  readonly #raises = new Map<string, Raise>();

  isUnlimited(request: CheckRequest): boolean {
    return request.limits === undefined && this.#unlimited.has(nameOfKey(request));
  }

  /** @param common the limits of the request's policy or plan. */
  observe(request: CheckRequest, decision: Decision, common: readonly LimitDescription[]): void {
    const { allowed, limitName, limit, remaining, policy, key } = decision;
    const isUnlimited = limit === MAX_UNITS;
    if (isUnlimited) setNewest(this.#unlimited, nameOfKey(request), true, MAX_KEYS);
    else if (this.#unlimited.size > 0) this.#unlimited.delete(nameOfKey(request));

    // The remaining amounts of different units cannot be compared.
    const hasUnits = typeof request.cost === "object" || common.some(({ unit }) => unit);
    const raise = { limitName, limit, remaining: allowed && !hasUnits ? remaining : 0 };
    if (!isUnlimited && common.some((other) => sizeShown(raise, other.name) > other.limit)) {
      setNewest(this.#raises, nameOfKey({ policy, key }), raise, MAX_KEYS);
    } else if (this.#raises.size > 0) {
      this.#raises.delete(nameOfKey({ policy, key }));
    }
  }

  /** Gives a part the limits of its key, if that is raised and the fallback is "local". */
  withRaisedLimits(part: Part): Part {
    const { policy, key } = part;
    if (policy.onStoreFailure !== "local" || isListChoice(policy.choice)) return part;

    const nameWithoutUnit = policy.name.slice(0, policy.name.length - policy.suffix.length);
    const raise = this.#raises.get(nameOfKey({ policy: nameWithoutUnit, key }));
    return raise === undefined ? part : { ...part, policy: raisePolicy(policy, raise) };
  }
}

/** An allowed decision describes the limit with the fewest remaining units, so each other has at least as many. */
function sizeShown({ limitName, limit, remaining }: Raise, name: string): number {
  return name === limitName ? limit : remaining;
}

function raisePolicy(policy: Policy, raise: Raise): Policy {
  const limits = policy.limits.map((limit, index) => {
    const size = sizeShown(raise, policy.limitNames[index]!);
    if (size <= limit.limit) return limit;
    // A bucket's rate grows with its capacity. Only other algorithms can have a limit of 0.
    return limit.limit === 0 ? { ...limit, limit: size } : partOfLimit(limit, size, limit.limit);
  });
  return { ...withOtherLimits(policy, limits), blockUs: policy.blockUs };
}
