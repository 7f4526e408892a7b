// Draws random policies in which features meet: plans, overrides, units, soft limits, shadow mode and blocks. Limits
// take their names from a short table, so that plans, overrides and reloads often share a count.
//
// The service uses the policy "web" for its proxies, and "api" for the Redis command CL.THROTTLE, so each has
// restrictions of its own. Recorded seeds depend on the order of the draws.

import type { CoordinationName, Limit, OverrideOptions, PolicyOptions } from "tidegate";
import type { SeededRandom } from "tidegate-test-support/seeded-random";

export const KEYS = ["ann", "bob"];
const PROXY_POLICY = "web";
const THROTTLE_POLICY = "api";

/** The features of one history. Each history has only some, so that one feature does not hide the faults of another. */
export interface Features {
  readonly random: SeededRandom;
  readonly coordination: CoordinationName;
  /** Whether a name has several rules, or a limit has no name. The model then has only lower bounds of counts. */
  readonly changesRules: boolean;
  readonly hasUnits: boolean;
  readonly hasBlockFor: boolean;
  readonly hasShadow: boolean;
  readonly hasQueue: boolean;
  /** Whether many requests are calls of CL.THROTTLE. */
  readonly hasThrottle: boolean;
}

/** By name, a limit of a given size. No unit of "daily", "queue", "month" or "money" returns during a history. */
const LIMITS = {
  burst: (limit) => ({ algorithm: "fixed-window", limit, window: "10s" }),
  daily: (size) => ({ algorithm: "token-bucket", capacity: 3 * size, refill: "1/d" }),
  log: (limit) => ({ algorithm: "sliding-log", limit, window: "7s" }),
  // At the rate of "daily", it would be that limit under a new name, and continue its count.
  queue: (size) => ({ algorithm: "leaky-bucket", queue: size - 1, rate: "1/2d" }),
  jobs: (limit) => ({ algorithm: "concurrency", limit, ttl: "15s" }),
  tokens: (size) => ({
    algorithm: "fixed-window",
    limit: 10 * size,
    window: "20s",
    unit: "tokens",
  }),
  month: (size) => ({
    algorithm: "calendar-window",
    limit: 30 * size,
    per: "month",
    unit: "tokens",
  }),
  money: (size) => ({ algorithm: "sliding-window", limit: 20 * size, window: "1d", unit: "cents" }),
} satisfies Record<string, (size: number) => Limit>;

type LimitName = keyof typeof LIMITS;

/** With `changesRules`, a name sometimes stands for this rule instead. */
const OTHER_RULES: Partial<Record<LimitName, (size: number) => Limit>> = {
  burst: (capacity) => ({ algorithm: "token-bucket", capacity, refill: "1/s" }),
  daily: LIMITS.burst,
  month: LIMITS.tokens,
};

/** Is true once in `count` draws. */
export const oneIn = ({ random }: Pick<Features, "random">, count: number) =>
  random.below(count) === 0;

function allowedLimitNames(features: Features, policy: string): LimitName[] {
  const names: LimitName[] = ["burst", "daily"];
  if (features.coordination !== "gossip") {
    names.push("log");
    // A proxy cannot use a policy with permits or a queue.
    const isForProxy = policy === PROXY_POLICY;
    if (!isForProxy) names.push("jobs");
    if (!isForProxy && features.hasQueue) names.push("queue");
  }
  if (features.hasUnits) names.push("tokens", "month", "money");
  return names;
}

/** Draws one to three limits with different names, of those that the features allow. */
export function drawLimits(features: Features, policy: string): Limit[] {
  const { random, coordination, changesRules } = features;
  const isGossip = coordination === "gossip";
  const names = allowedLimitNames(features, policy);

  const drawn = Array.from({ length: random.between(1, 3) }, () => random.pick(names));
  return Array.from(new Set(drawn), (name) => {
    const hasOtherRule = changesRules && oneIn(features, 3);
    const create = hasOtherRule ? (OTHER_RULES[name] ?? LIMITS[name]) : LIMITS[name];
    const isSoft = !isGossip && name !== "jobs" && name !== "queue" && oneIn(features, 8);
    return { ...create(random.between(2, 6)), name, ...(isSoft && { soft: true }) } as Limit;
  });
}

/** Draws the limit of a call of CL.THROTTLE, which has the name of its policy. In other policies, it has none. */
export function drawThrottle({ random }: Features, policy: string): Limit[] {
  const refill = random.pick(["1/86400s", "1/86400s", "1/1s"]);
  return [
    {
      algorithm: "token-bucket",
      ...(policy === THROTTLE_POLICY && { name: policy }),
      capacity: random.pick([2, 6]),
      refill,
    },
  ];
}

/** Draws an override. One in three ends within 20 s of `nowMs`, which is about the time at which it begins. */
export function drawOverride(
  features: Features,
  policy: string,
  key: string,
  nowMs: number,
): OverrideOptions {
  const { random } = features;
  const limits = drawLimits(features, policy);
  const effect = random.pick([
    { limits },
    { limits },
    { limits, only: true },
    { limits, only: true },
    { plan: "pro" },
    { plan: "pro", limits },
    { unlimited: true },
    { blocked: true },
  ]);
  const until = new Date(nowMs + 1_000 * random.between(1, 20)).toISOString();
  return { key, ...effect, ...(oneIn(features, 3) && { until }) };
}

export function drawPolicy(features: Features, name: string, nowMs: number): PolicyOptions {
  const { random, hasUnits } = features;
  const namesForAllUnits: LimitName[] = hasUnits ? ["daily", "month", "money"] : ["daily"];
  const overrideKeys = ["ann", "b*", "*"].filter(() => oneIn(features, 7));
  const limits = drawLimits(features, name);
  // Thresholds must draw no number, or the seeds of failed-seeds.json would get other histories.
  const quotas = limits.filter(({ algorithm }) => /window|log/.test(algorithm));
  const policy = {
    limits,
    thresholds: Object.fromEntries(quotas.map((quota) => [quota.name, [0.5, 1]])),
    plans: {
      pro: drawLimits(features, name),
      // `block` and `reset` reach only the units that the policy names, so this plan names every one.
      all: namesForAllUnits.map((limitName) => ({ ...LIMITS[limitName](9), name: limitName })),
      ...(oneIn(features, 2) && { trial: drawLimits(features, name) }),
    },
    overrides: overrideKeys.map((key) => drawOverride(features, name, key, nowMs)),
  };

  // This draw has no other effect than that the seeds of failed-seeds.json keep their histories.
  if (name === THROTTLE_POLICY && oneIn(features, 3)) drawLimits(features, name);
  return {
    ...policy,
    ...withoutCredit(features),
    ...(features.hasShadow && oneIn(features, 2) && { shadow: true }),
    ...(features.hasBlockFor && !oneIn(features, 4) && { blockFor: random.pick(["3s", "12s"]) }),
  };
}

/** One bucket or one window, and no feature. Redis has paths of their own for such policies. */
export function drawPlainPolicy(
  features: Pick<Features, "random" | "coordination">,
): PolicyOptions {
  const { random } = features;
  const name = random.pick(["burst", "daily"] as const);
  return { limits: [{ ...LIMITS[name](random.between(2, 6)), name }], ...withoutCredit(features) };
}

/**
 * The model knows no credit, so "hybrid" gets an overshoot too small for a single unit, and must then decide like
 * "central". run-credit-history.ts tests it with credit.
 */
function withoutCredit({ coordination }: Pick<Features, "coordination">): {
  maxOvershoot?: number;
} {
  return coordination === "hybrid" ? { maxOvershoot: 0.001 } : {};
}
