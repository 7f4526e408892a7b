// Gives gossip the limits of a key by name. Peers send only names and counts, so each node looks up the limits by
// itself, with its own overrides and grants.

import type { Policy } from "../../../policy/policy.ts";
import type { PolicyLookup } from "../../../ports/gossip-context.ts";
import { withoutUnit } from "../../../ports/parts.ts";
import type { PolicyStore } from "../../../ports/store.ts";

/** Looks up the current limits. Each `policyName` is a `Policy.name`, which may end in a unit, as in "llm/tokens". */
export interface LimitLookup {
  /**
   * Returns the limits of a key, or the policy's own limits if no key is given. Returns undefined if the policy does
   * not use gossip, or if the key is blocked or unlimited.
   */
  readonly policyOf: (policyName: string, key?: string) => Policy | undefined;
  /** Returns a number that changes whenever the lookup's results change, except when an override expires. */
  readonly generation: () => number;
  readonly hasOverrides: (policyName: string) => boolean;
}

/** Adapts the policies of a limiter, of which only some may use gossip. */
export function createLimitLookup(
  policies: PolicyLookup,
  isGossiping: (store: PolicyStore) => boolean,
): LimitLookup {
  return {
    policyOf(policyName, key) {
      const name = withoutUnit(policyName);
      const unitSuffix = policyName.slice(name.length);
      const entry = policies.named(name);
      if (entry === undefined || !isGossiping(entry.store)) return undefined;
      if (key === undefined) return entry.units.get(unitSuffix);

      const { fixed, limits } = policies.target(entry, { key });
      const isBlockedOrUnlimited = fixed !== undefined;
      if (isBlockedOrUnlimited) return undefined;
      return limits.policies.find((policy) => policy.suffix === unitSuffix);
    },

    generation: () => policies.generation,

    hasOverrides(policyName) {
      const name = withoutUnit(policyName);
      const overrideCount = policies.named(name)?.overrides?.size ?? 0;
      return overrideCount > 0 || policies.grants.policies.has(name);
    },
  };
}
