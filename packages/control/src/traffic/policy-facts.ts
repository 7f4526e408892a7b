// The properties of a policy that its metrics depend on.

import type { CoordinationName, Limit, OnStoreFailure, PolicyOptions, Source } from "tidegate";
import { DEFAULT_ON_STORE_FAILURE, parseDuration } from "tidegate/internal/options";

/** Properties of a policy that decide which of its series exist before their first event. */
export interface PolicyFacts {
  /** Whether it is from the code of an application, whose requests this node does not count. */
  readonly isPublished?: boolean;
  /** Source of its decisions in normal operation. */
  readonly source: Source;
  /** Whether the policy or one of its overrides has a soft limit. */
  readonly soft: boolean;
  readonly shadow: boolean;
  /** Has no effect if the policy does not use the store. */
  readonly onStoreFailure: OnStoreFailure;
  /** Its `blockFor`, for the history. */
  readonly blockMs?: number | undefined;
}

/** The usual source of decisions, by coordination. */
const USUAL_SOURCES = {
  local: "local",
  central: "store",
  hybrid: "credit",
  gossip: "local",
} as const;

export function collectPolicyFacts(
  policy: PolicyOptions,
  coordination: CoordinationName,
): PolicyFacts {
  const { shadow = false, onStoreFailure = DEFAULT_ON_STORE_FAILURE, blockFor } = policy;
  return {
    source: USUAL_SOURCES[coordination],
    soft: allLimitsOf(policy).some((limit) => "soft" in limit && limit.soft),
    shadow,
    onStoreFailure,
    blockMs: blockFor && !shadow ? parseDuration("blockFor", blockFor) : undefined,
  };
}

/** Returns whether the policy uses the store in normal operation, for each decision or for payments. */
export function isStored({ source }: PolicyFacts): boolean {
  return source === "store" || source === "credit";
}

/** Returns the limits of a policy, and of all its plans and overrides. */
export function allLimitsOf({ limits, plans = {}, overrides = [] }: PolicyOptions): Limit[] {
  return [
    ...limits,
    ...Object.values(plans).flat(),
    ...overrides.flatMap((override) => override.limits ?? []),
  ];
}
