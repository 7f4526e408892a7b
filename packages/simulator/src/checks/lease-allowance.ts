// The effects of leases on the checks: nodes spend units after the store debited them, and return unused ones.

import type { CompiledLimit, Policy } from "tidegate/internal";
import type { Subject } from "../measure/subject.ts";
import { type AllowedRequest, unitsInUse } from "./limit-account.ts";

/** Returns the time until a lease expires. */
export function leaseUs({ syncIntervalMs }: Policy): number {
  return Math.max(1_000_000, 2_000 * syncIntervalMs);
}

/**
 * Returns a limit with the units that `maxOvershoot` adds. A window may end with a debt, besides the forgiven units.
 */
export function withOvershoot({ maxOvershoot }: Policy, limit: CompiledLimit): CompiledLimit {
  if (limit.algorithm === "fixed-window" || limit.algorithm === "sliding-window")
    return { ...limit, limit: Math.ceil((1 + 2 * maxOvershoot) * limit.limit) };
  if (limit.algorithm !== "token-bucket") return limit;
  return {
    ...limit,
    limit: (1 + maxOvershoot) * limit.limit,
    units: (1 + maxOvershoot) * limit.units,
  };
}

/** Returns the units that a key may owe on all nodes together. */
export function maxDebt(policy: Policy, { limit }: CompiledLimit, nodes: number): number {
  return Math.max(policy.maxOvershoot * limit, Math.min(policy.minCredit, limit) * nodes);
}

/** Returns the units of a key that must remain in the store when no node holds a lease. */
export function minRemaining(
  { scenario }: Subject,
  policy: Policy,
  requests: readonly AllowedRequest[],
  nowUs: number,
): number {
  const remaining = policy.limits.map((limit) => {
    const left = limit.limit - unitsInUse(limit, requests, nowUs);
    if (limit.algorithm === "sliding-window") return left - 1;
    if (limit.algorithm !== "token-bucket") return left;
    // A bucket that has refilled meanwhile cannot take unused units back, and a fraction of a unit may be in use.
    return left - (scenario.nodes * leaseUs(policy) * limit.limit) / limit.windowUs - 1;
  });
  return Math.floor(Math.min(...remaining));
}

/** Whether all answers of the store arrive well within the timeout. */
export function isCalm({ scenario, configuration }: Subject): boolean {
  const { network, faults, regions } = scenario;
  const isOrderly = faults.every(({ fault }) => fault === "restart" || fault === "reload");
  const slowestMs = network.latencyMs + 10 * network.jitterMs;
  const isInTime = network.loss === 0 && 8 * slowestMs <= configuration.policy.timeoutMs;
  return isOrderly && isInTime && new Set(regions).size === 1;
}

/** Whether no unit can get lost: the run is calm, no node overshoots or settles, and no key changes its limits. */
export function keepsUnits(subject: Subject): boolean {
  const { policy, options } = subject.configuration;
  const isPlain = !subject.scenario.backend && !options.plans && !options.overrides;
  return isPlain && isCalm(subject) && policy.maxOvershoot === 0;
}
