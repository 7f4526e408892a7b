// Limit overrides: a descriptor may carry its own limit, such as 10 per minute, which then replaces the limit of its
// rule. Each becomes a fixed window that is passed to the limiter with the request.

import type { Limit, Limiter } from "tidegate";
import { requestError } from "tidegate/internal/options";
import type { DescriptorCall } from "./ask-limiter.ts";
import { buildDescriptorKey } from "./descriptor-key.ts";
import type { DescriptorEntry, LimitOverride } from "./read-request.ts";
import { findRule, type IndexedDomain } from "./rule-tree.ts";
import { UNITS, windowOf } from "./units.ts";

interface ResolvedOverride {
  readonly policy: string;
  readonly key: string;
  readonly limits: readonly Limit[];
}

/**
 * Returns the limit of an override, and the policy and key under which it counts.
 * @throws TidegateError if the domain accepts no overrides, or if the unit is unknown.
 */
export function resolveOverride(
  override: LimitOverride,
  entries: readonly DescriptorEntry[],
  { overridePolicy, shadowOverridePolicy, shareCounts, tree }: IndexedDomain,
  limiter: Limiter,
): ResolvedOverride {
  if (overridePolicy === undefined) {
    throw requestError(
      "overridePolicy",
      "set in the domain, to a policy without gossip",
      undefined,
    );
  }
  const unit = UNITS.find(({ code }) => code === override.unit);
  if (unit === undefined) throw requestError("unit", "a unit from SECOND to YEAR", override.unit);

  const window = windowOf(unit, override.multiplier);
  const windowMs = 1_000 * unit.seconds * override.multiplier;
  const limit = { algorithm: "fixed-window", limit: override.requests, window } as const;

  const match = shareCounts || shadowOverridePolicy ? findRule(tree, entries) : undefined;
  const rulePolicy = match?.rule.policy;
  const description = rulePolicy === undefined ? undefined : limiter.describe(rulePolicy);

  // With `shareCounts`, the override continues the rule's counter, if that is a single fixed window of this length.
  if (shareCounts && match !== undefined && rulePolicy !== undefined) {
    const ruleLimit = description?.limits.length === 1 ? description.limits[0] : undefined;
    const isSameWindow = ruleLimit?.algorithm === "fixed-window" && ruleLimit.windowMs === windowMs;
    if (isSameWindow && match.rule.plan === undefined && match.rule.unit === undefined) {
      return { policy: rulePolicy, key: match.key, limits: [{ ...limit, name: ruleLimit.name }] };
    }
  }

  const shadowPolicy = description?.shadow ? shadowOverridePolicy : undefined;
  // The key includes the window, so that equal entries can have one limit per second and another per day.
  const key = buildDescriptorKey([...entries.flatMap(({ key, value }) => [key, value]), window]);
  return { policy: shadowPolicy ?? overridePolicy, key, limits: [limit] };
}

/** Calls with the same policy and key share a counter, so they need the same limit. Gives them the lowest override. */
export function useLowestOverrides(
  calls: readonly (DescriptorCall | undefined)[],
): (DescriptorCall | undefined)[] {
  const lowestByCounter = new Map<string, readonly Limit[]>();
  for (const call of calls) {
    if (call?.request.limits === undefined) continue;
    const lowest = lowestByCounter.get(counterOf(call));
    if (lowest === undefined || sizeOf(call.request.limits) < sizeOf(lowest)) {
      lowestByCounter.set(counterOf(call), call.request.limits);
    }
  }

  return calls.map((call) => {
    if (call === undefined) return undefined;
    const limits = lowestByCounter.get(counterOf(call));
    return limits === undefined ? call : { ...call, request: { ...call.request, limits } };
  });
}

function counterOf({ request }: DescriptorCall): string {
  return `${request.policy} ${request.key}`;
}

/** @param limits a result of resolveOverride(), which is one fixed window. */
function sizeOf(limits: readonly Limit[]): number {
  return (limits[0] as Extract<Limit, { limit: number }>).limit;
}
