// Random policies in which features meet. The names of their limits are few, so that plans, overrides and reloads
// share counts.

import type { CoordinationName, Limit, OverrideOptions, PolicyOptions } from "tidegate";
import type { SeededRandom } from "tidegate-test-support/seeded-random";

export const KEYS = ["ann", "bob"];

/** The features of one history. Each history has only some, so that the rare meetings are reached too. */
export interface Features {
  readonly random: SeededRandom;
  readonly coordination: CoordinationName;
  /** Whether a name has several rules, or a limit has no name. The model then knows only the least use. */
  readonly changesRules: boolean;
  readonly hasUnits: boolean;
  readonly hasBlockFor: boolean;
  readonly hasShadow: boolean;
  readonly hasQueue: boolean;
  /** Whether many requests are calls of CL.THROTTLE. */
  readonly hasThrottle: boolean;
}

/** No unit of "daily", "queue", "month" or "money" returns during a history. */
const LIMITS = {
  burst: (limit) => ({ algorithm: "fixed-window", limit, window: "10s" }),
  daily: (size) => ({ algorithm: "token-bucket", capacity: 3 * size, refill: "1/d" }),
  log: (limit) => ({ algorithm: "sliding-log", limit, window: "7s" }),
  queue: (size) => ({ algorithm: "leaky-bucket", queue: size - 1, rate: "1/d" }),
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

type Name = keyof typeof LIMITS;

/** With `changesRules`, a name sometimes stands for this rule instead. */
const OTHER_RULES: Partial<Record<Name, (size: number) => Limit>> = {
  burst: (capacity) => ({ algorithm: "token-bucket", capacity, refill: "1/s" }),
  daily: LIMITS.burst,
  month: LIMITS.tokens,
};

/** Is true once in `count` draws. */
export const oneIn = ({ random }: Pick<Features, "random">, count: number) =>
  random.below(count) === 0;

/** Draws one to three limits with different names, of those that the features allow. */
export function drawLimits(features: Features, policy: string): Limit[] {
  const { random, coordination, changesRules } = features;
  const isGossip = coordination === "gossip";
  const names: Name[] = ["burst", "daily"];
  if (!isGossip) names.push("log");
  // A proxy cannot use a policy with permits or a queue.
  if (!isGossip && policy !== "web") names.push("jobs");
  if (!isGossip && policy !== "web" && features.hasQueue) names.push("queue");
  if (features.hasUnits) names.push("tokens", "month", "money");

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
      ...(policy === "api" && { name: policy }),
      capacity: random.pick([2, 6]),
      refill,
    },
  ];
}

/** @param nowMs about the time at which the override begins. */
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
  const all: Name[] = hasUnits ? ["daily", "month", "money"] : ["daily"];
  const overrideKeys = ["ann", "b*", "*"].filter(() => oneIn(features, 7));
  const limits = drawLimits(features, name);
  // Thresholds must draw no number, or the seeds of failed-seeds.json would get other histories.
  const quotas = limits.filter(({ algorithm }) => /window|log/.test(algorithm));
  const policy = {
    limits,
    thresholds: Object.fromEntries(quotas.map((one) => [one.name, [0.5, 1]])),
    plans: {
      pro: drawLimits(features, name),
      // `block` and `reset` reach the units that the policy names.
      all: all.map((one) => ({ ...LIMITS[one](9), name: one })),
      ...(oneIn(features, 2) && { trial: drawLimits(features, name) }),
    },
    overrides: overrideKeys.map((key) => drawOverride(features, name, key, nowMs)),
  };

  // This draw has no other effect than that the seeds of failed-seeds.json keep their histories.
  if (name === "api" && oneIn(features, 3)) drawLimits(features, name);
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

/** The model is exact: it tests that "hybrid" without credit is like "central". See also run-credit-history.ts. */
function withoutCredit({ coordination }: Pick<Features, "coordination">) {
  return coordination === "hybrid" && { maxOvershoot: 0.001 };
}
