// Decisions that need no count, and so no limiter: those of "allow" and "deny", and the denial of a call that is shed.

import type { CheckRequest, Decision, LimitDescription, PolicyDescription } from "tidegate";
import { combineDecisions, costOf, createUnlimited } from "tidegate/internal";
import { countedKey } from "tidegate/internal/options";

/** Time to retry for a denial without the service, and between two requests for a newer catalog. */
export const RETRY_MS = 1_000;

type UncountedSource = "fail-open" | "fail-closed" | "overload";

/** Allows a request without a count, and without the numbers of a limit. */
export function failOpen({ policy = "", key }: CheckRequest): Decision {
  return { ...createUnlimited(policy, countedKey(key)), source: "fail-open" };
}

/** Denies a request without a count, and without the numbers of a limit. */
export function failClosed(request: CheckRequest): Decision {
  const denial = { allowed: false, remaining: 0, retryAfterMs: RETRY_MS };
  return { ...failOpen(request), ...denial, source: "fail-closed" };
}

/**
 * Allows any cost for "fail-open", since the key may have an override or a grant that the description lacks. Otherwise,
 * decides as if no unit were left.
 */
export function decideUncounted(
  { name: policy, limits, shadow }: PolicyDescription,
  request: CheckRequest,
  source: UncountedSource,
): Decision {
  const isOpen = source === "fail-open";
  const decide = (limit: LimitDescription): Decision => {
    const cost = costOf(limit, request.cost);
    // If the request brings its own limits, the description may not be theirs.
    const isHard = !limit.soft && request.limits === undefined;
    const exceedsLimit = source === "fail-closed" && isHard && cost > limit.limit;
    const waitMs = exceedsLimit ? null : RETRY_MS;

    const isDenied = !isOpen && cost > 0;
    const allowed = shadow || !isDenied;
    return {
      ...failOpen({ policy, key: request.key }),
      allowed,
      limitName: limit.name,
      limit: limit.limit,
      remaining: isOpen ? limit.limit : 0,
      retryAfterMs: allowed ? 0 : waitMs,
      resetAfterMs: isOpen ? 0 : RETRY_MS,
      nearLimit: !isOpen,
      shadow: shadow && isDenied,
      source,
    };
  };
  return combineDecisions(limits.map(decide));
}
