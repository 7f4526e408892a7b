// Turns the descriptors of Envoy's request into calls of the limiter. A descriptor is a list of entries, such as
// [user=42, path=/login]. The rules of its domain choose its policy and key, unless it carries a limit override.

import type { Cost, Limiter } from "tidegate";
import { messageOf } from "tidegate/internal/platform";
import type { DescriptorCall } from "./ask-limiter.ts";
import { resolveOverride, useLowestOverrides } from "./limit-overrides.ts";
import { groupOf } from "./quota-groups.ts";
import { type Descriptor, QUOTA_MODE, type RateLimitRequest } from "./read-request.ts";
import type { Misses } from "./reports/misses.ts";
import { findRule, type IndexedDomain } from "./rule-tree.ts";

/**
 * Returns a call for each descriptor, in order; undefined for a descriptor without a limit.
 * @param misses is told of each descriptor that is not limited as Envoy has asked.
 */
export function buildCalls(
  request: RateLimitRequest,
  domain: IndexedDomain,
  misses: Misses,
  limiter: Limiter,
): (DescriptorCall | undefined)[] {
  const calls: (DescriptorCall | undefined)[] = [];
  // Few rules have `replaces`, so most requests need no list.
  let replacedPolicies: string[] | undefined;

  for (const descriptor of request.descriptors) {
    const overrideCall = tryOverride(descriptor, request, domain, misses, limiter);
    if (overrideCall !== undefined) {
      calls.push(overrideCall);
      continue;
    }

    const match = findRule(domain.tree, descriptor.entries);
    if (match === undefined) {
      misses.noRule(request.domain, domain, descriptor.entries);
      calls.push(undefined);
      continue;
    }

    const { policy, plan, unit, alternative, replaces } = match.rule;
    if (replaces !== undefined) {
      replacedPolicies ??= [];
      replacedPolicies.push(...replaces);
    }
    if (policy === undefined) {
      // A rule without a policy leaves its descriptors unlimited on purpose.
      calls.push(undefined);
      continue;
    }
    const target = { policy, key: match.key, plan, unit, alternative };
    calls.push(buildCall(descriptor, request, domain, target));
  }

  const remaining = replacedPolicies ? dropReplaced(calls, replacedPolicies) : calls;
  return remaining.some(isOverrideCall) ? useLowestOverrides(remaining) : remaining;
}

/** Returns undefined if the descriptor has no limit override, or an invalid one. Its rule then applies. */
function tryOverride(
  descriptor: Descriptor,
  request: RateLimitRequest,
  domain: IndexedDomain,
  misses: Misses,
  limiter: Limiter,
): DescriptorCall | undefined {
  if (descriptor.limit === undefined) return undefined;

  try {
    const { limits, ...target } = resolveOverride(
      descriptor.limit,
      descriptor.entries,
      domain,
      limiter,
    );
    const call = buildCall(descriptor, request, domain, target);
    const withLimits = { ...call.request, limits };
    // describe() throws for an invalid limit. Later, in the check, that would fail all descriptors of the request.
    limiter.describe(target.policy, undefined, withLimits);
    return { ...call, request: withLimits };
  } catch (error) {
    misses.ignoredOverride(messageOf(error));
    return undefined;
  }
}

/** The counter that a descriptor uses, with the options of its rule. */
interface Target {
  readonly policy: string;
  readonly key: string;
  readonly plan?: string | undefined;
  readonly unit?: string | undefined;
  readonly alternative?: boolean | undefined;
}

function buildCall(
  descriptor: Descriptor,
  request: RateLimitRequest,
  domain: IndexedDomain,
  { policy, key, plan, unit, alternative }: Target,
): DescriptorCall {
  const namesCost = descriptor.cost !== undefined || request.cost > 1;
  const kind = kindOf(descriptor, request, domain, namesCost);
  // `hits` is the number that Envoy has sent, and `cost` is what the limiter is asked for.
  const hits = descriptor.cost ?? request.cost;
  // A cost of 0 tests whether one more unit is left.
  const units = kind === "peek" ? hits || 1 : hits;
  const cost: Cost = unit === undefined ? units : { [unit]: units };

  return {
    kind,
    request: { policy, key, cost, plan },
    hits,
    namesCost,
    decision: undefined,
    isDenied: false,
    alternative: alternative ? "open" : undefined,
    group: alternative ? groupOf(descriptor.entries) : undefined,
  };
}

function kindOf(
  descriptor: Descriptor,
  { quotaMode }: RateLimitRequest,
  domain: IndexedDomain,
  namesCost: boolean,
): DescriptorCall["kind"] {
  if (descriptor.isRefund) return "refund";
  if (descriptor.cost === 0 || quotaMode === QUOTA_MODE.CHECK) return "peek";
  if (quotaMode === QUOTA_MODE.CONSUME) return "charge";
  return domain.chargeDenied && namesCost && !domain.chargesOnlyDenials ? "charge" : "check";
}

/** Drops the calls to policies that a matched rule `replaces`. A limit override is never replaced. */
function dropReplaced(
  calls: readonly (DescriptorCall | undefined)[],
  replacedPolicies: readonly string[],
): (DescriptorCall | undefined)[] {
  return calls.map((call) => {
    if (call === undefined || isOverrideCall(call)) return call;
    return replacedPolicies.includes(call.request.policy) ? undefined : call;
  });
}

function isOverrideCall(call: DescriptorCall | undefined): boolean {
  return call?.request.limits !== undefined;
}
