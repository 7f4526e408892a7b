// The model's answer to "which limits apply to this request?", written from docs/policies.md. The first of these wins:
// the plan of the key's override, the request's own limits, the request's plan, and the policy's limits. The limits of
// an override then replace those of the same name, or with `only` all of them. The model knows only the limits that
// draw-policy.ts draws.

import type { Cost, Limit, OverrideOptions, PolicyOptions } from "tidegate";
import type { Request } from "../draw-history.ts";

export interface ModelLimit {
  /** Limits with the same id share a count. */
  readonly id: string;
  readonly name: string | undefined;
  /** "" for none. */
  readonly unit: string;
  readonly size: number;
  readonly isSoft: boolean;
  readonly isPermit: boolean;
  readonly isLog: boolean;
  /** Whether it is a window or a log. */
  readonly isWindow: boolean;
  /** Each unit in it delays a request by two days. */
  readonly isQueue: boolean;
  /** Returns when a unit that is taken now returns. */
  endOf(nowMs: number): number;
}

/** Later than any history ends. */
export const FAR_MS = Date.UTC(2200, 0);

/** The rates of the fast buckets that draw-policy.ts draws. */
const FAST_REFILLS = new Set<string | undefined>(["1/s", "1/1s"]);

/** Converts a duration in whole seconds, such as "12s". */
export function msOf(duration: unknown): number {
  return duration === undefined ? 0 : 1_000 * Number.parseInt(String(duration), 10);
}

/** The size and `soft` are no part of the id, because a limit keeps its count if only they change. */
function readLimit(written: Limit): ModelLimit {
  const { limit, capacity, queue, soft, ...rule } = written as Limit & Record<string, unknown>;
  const { algorithm, name, unit = "", window, ttl, refill } = rule as Record<string, string>;
  return {
    id: JSON.stringify(rule),
    name,
    unit,
    size: Number(limit ?? capacity ?? Number(queue) + 1),
    isSoft: soft === true,
    isPermit: algorithm === "concurrency",
    isLog: algorithm === "sliding-log",
    isWindow: algorithm!.endsWith("-window") || algorithm === "sliding-log",
    isQueue: algorithm === "leaky-bucket",
    endOf(nowMs) {
      if (algorithm === "fixed-window") return nowMs - (nowMs % msOf(window)) + msOf(window);
      if (algorithm === "sliding-log" || algorithm === "concurrency") {
        return nowMs + msOf(window ?? ttl);
      }

      // A fast bucket occurs only if the model is a lower bound, so its units may return at once. All other limits
      // are too slow to return a unit during a history.
      return FAST_REFILLS.has(refill) ? nowMs : FAR_MS;
    },
  };
}

/** The limits of a request. An unlimited key has those without its override, and a blocked one those below it. */
export function limitsOf(
  policy: PolicyOptions,
  request: Request,
  nowMs: number,
): { limits: ModelLimit[]; override: OverrideOptions | undefined } {
  const override = findOverride(policy, request.key, nowMs);
  if (override?.blocked) {
    const overrides = policy.overrides!.filter(({ blocked }) => !blocked);
    return { ...limitsOf({ ...policy, overrides }, request, nowMs), override };
  }

  const planOf = (plan: string | undefined) => policy.plans?.[plan ?? ""];
  const base = planOf(override?.plan) ?? request.limits ?? planOf(request.plan) ?? policy.limits;
  if (override?.only) return { limits: (override.limits ?? []).map(readLimit), override };

  const alias = base === request.limits ? findAlias(policy, request.policy, base) : undefined;
  const replacements = (override?.limits ?? []).map((limit) =>
    alias !== undefined && limit.name === alias.from ? { ...limit, name: alias.to } : limit,
  );

  const kept = base.filter((limit) => replacements.every(({ name }) => name !== limit.name));
  return { limits: [...kept, ...replacements].map(readLimit), override };
}

/** If a policy has a single limit, a request's limit with the name of the policy stands for it. */
function findAlias(policy: PolicyOptions, policyName: string, requested: readonly Limit[]) {
  const singleName = policy.limits[0]!.name;
  const isAliased =
    policy.limits.length === 1 &&
    requested.every(({ name }) => name !== singleName) &&
    requested.some(({ name }) => name === policyName);
  return isAliased ? { from: singleName, to: policyName } : undefined;
}

/**
 * Returns a block other than that of "*", or else the most specific override that has not ended. Histories have only
 * these three kinds of patterns.
 */
function findOverride(
  policy: PolicyOptions,
  key: string,
  nowMs: number,
): OverrideOptions | undefined {
  const matches = [key, `${key[0]}*`, "*"]
    .flatMap((pattern) => policy.overrides?.find((override) => override.key === pattern) ?? [])
    .filter(({ until }) => until === undefined || nowMs < Date.parse(String(until)));
  return matches.find((match) => match.blocked && match.key !== "*") ?? matches[0];
}

/** Returns the amount that a cost names for a unit. */
export function amountOf(cost: Cost | undefined, unit: string): number | undefined {
  return typeof cost === "object" ? cost[unit] : cost;
}

/** Returns the cost of a request in a unit. Without an amount, it counts as one request, and as 0 of other units. */
export function costOf({ cost = 1 }: Request, unit: string): number {
  return amountOf(cost, unit) ?? (unit === "" ? 1 : 0);
}
