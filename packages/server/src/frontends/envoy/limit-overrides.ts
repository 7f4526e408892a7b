// Limit overrides. Envoy describes a request by descriptors, such as [user=42, path=/login], and configured rules give
// each a policy. A descriptor may also carry its own limit, such as 10 per minute, which replaces that of its rule.
// Such an override becomes a fixed window that is passed to the limiter with the request.

import type { Limit, LimitDescription, Limiter, PolicyDescription } from "tidegate";
import { requestError } from "tidegate/internal/options";
import type { DescriptorCall } from "./ask-limiter.ts";
import { buildDescriptorKey } from "./descriptor-key.ts";
import type { DescriptorRule } from "./envoy-settings.ts";
import type { DescriptorEntry, LimitOverride } from "./read-request.ts";
import { findRule, type IndexedDomain } from "./rule-tree.ts";
import { UNITS, windowOf } from "./units.ts";

interface ResolvedOverride {
  readonly policy: string;
  readonly key: string;
  readonly limits: readonly Limit[];
  /** That of the descriptor's rule, of which an override replaces only the limit. */
  readonly alternative: boolean | undefined;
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
    // The message reads "overridePolicy must be set in the domain, ...".
    const expected = "set in the domain, to a policy without gossip";
    throw requestError("overridePolicy", expected, undefined);
  }
  const unit = UNITS.find(({ code }) => code === override.unit);
  if (unit === undefined) throw requestError("unit", "a unit from SECOND to YEAR", override.unit);

  const window = windowOf(unit, override.multiplier);
  const windowMs = 1_000 * unit.seconds * override.multiplier;
  const limit = { algorithm: "fixed-window", limit: override.requests, window } as const;

  const match = findRule(tree, entries);
  const alternative = match?.rule.alternative;
  const rulePolicy =
    match?.rule.policy === undefined ? undefined : limiter.describe(match.rule.policy);

  if (shareCounts && match?.rule.policy !== undefined && rulePolicy) {
    const shared = findSharedLimit(match.rule, rulePolicy, windowMs);
    if (shared !== undefined) {
      return {
        policy: match.rule.policy,
        key: match.key,
        limits: [{ ...limit, name: shared.name }],
        alternative,
      };
    }
  }

  // A rule in shadow mode denies nothing, and so neither should its override.
  const policy = rulePolicy?.shadow ? (shadowOverridePolicy ?? overridePolicy) : overridePolicy;
  // The key includes the window, so that equal entries can have one limit per second and another per day.
  const key = buildDescriptorKey([...entries.flatMap(({ key, value }) => [key, value]), window]);
  return { policy, key, limits: [limit], alternative };
}

/**
 * Returns the limit of a rule, if an override can continue its counter. For example, an override of 20 per minute can
 * continue a rule of 10 per minute, but not one of 10 per hour.
 */
function findSharedLimit(
  rule: DescriptorRule,
  { limits }: PolicyDescription,
  windowMs: number,
): LimitDescription | undefined {
  if (rule.plan !== undefined || rule.unit !== undefined || limits.length !== 1) return undefined;

  const limit = limits[0];
  return limit?.algorithm === "fixed-window" && limit.windowMs === windowMs ? limit : undefined;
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
