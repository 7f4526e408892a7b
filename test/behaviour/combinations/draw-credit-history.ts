// Draws the histories that run-credit-history.ts runs. Under "hybrid", a node has credit: units that it may allow
// before it has asked the store. Only large limits give credit, so requests come in bursts that can reach them. A
// history depends only on its seed.

import type { Limit, PolicyOptions } from "tidegate";
import { createSeededRandom, type SeededRandom } from "tidegate-test-support/seeded-random";
import type { Policies, Request } from "./draw-history.ts";
import { oneIn } from "./draw-policy.ts";

const STEPS = 40;
/** The windows of a policy with short limits, and of one with long limits. */
const SHORT_SECONDS = 10;
const LONG_SECONDS = 600;
/** A call names its frontend by a number below this one, which every number of frontends up to six divides. */
const FRONTEND_CHOICES = 60;
/** Each caller gets its limits in another way: from the policy, from a plan, and from an override. */
const CALLERS = [{ key: "ann" }, { key: "ann" }, { key: "bob", plan: "pro" }, { key: "cat" }];

/** The same call, repeated once for each entry of `frontends`, with `gapMs` after each. */
export interface Burst {
  readonly kind: "check" | "check with id" | "reserve" | "peek";
  readonly requests: Request[];
  /** Selects a node or frontend for each call of the burst. */
  readonly frontends: readonly number[];
  readonly gapMs: number;
}

export type CreditStep =
  | Burst
  | { readonly kind: "pause"; readonly ms: number }
  | { readonly kind: "reload"; readonly policy: string };

export function drawCreditHistory(seed: number): { policies: Policies; steps: CreditStep[] } {
  const random = createSeededRandom(seed);
  // Under long limits a key may never earn credit, so one of the policies always has short ones.
  const api = drawPolicy(random, SHORT_SECONDS);
  const webSeconds = random.pick([SHORT_SECONDS, LONG_SECONDS]);
  const policies = { api, web: drawPolicy(random, webSeconds) };
  const steps = Array.from({ length: STEPS }, () => drawStep(random));

  // A node earns its base credit under long limits with its uptime, so half of these histories begin with a pause.
  const isLong = webSeconds === LONG_SECONDS;
  if (isLong && oneIn({ random }, 2)) steps.unshift({ kind: "pause", ms: 1_000 * LONG_SECONDS });

  return { policies, steps };
}

/** Returns the limits that apply to a request of such a history. */
export function findLimits(policy: PolicyOptions, { key, plan }: Request): readonly Limit[] {
  if (plan !== undefined) return policy.plans![plan]!;
  return policy.overrides?.find((override) => override.key === key)?.limits ?? policy.limits;
}

function drawPolicy(random: SeededRandom, seconds: number): PolicyOptions {
  const drawLimits = () => {
    const first = drawLimit(random, "first", seconds);
    return oneIn({ random }, 3) ? [first, drawLimit(random, "second", 2 * seconds)] : [first];
  };
  return {
    limits: drawLimits(),
    // The Envoy rules of the service's world name both plans.
    plans: { pro: drawLimits(), all: drawLimits() },
    overrides: [{ key: "cat", limits: drawLimits(), only: true }],
    maxOvershoot: random.pick([0.25, 0.25, 0.5]),
    minCredit: random.pick([0, 0, 5]),
  };
}

function drawLimit(random: SeededRandom, name: string, seconds: number): Limit {
  const size = random.pick([40, 50, 60]);
  return random.pick<Limit>([
    { name, algorithm: "token-bucket", capacity: size, refill: `${size}/${seconds}s` },
    { name, algorithm: "fixed-window", limit: size, window: `${seconds}s` },
    { name, algorithm: "sliding-window", limit: size, window: `${seconds}s` },
  ]);
}

function drawStep(random: SeededRandom): CreditStep {
  const rareKinds = ["check with id", "reserve", "peek", "pause", "reload"] as const;
  const kind = oneIn({ random }, 2) ? "check" : random.pick(rareKinds);
  if (kind === "pause") return { kind, ms: random.pick([300, 1_000, 4_000, 21_000]) };
  if (kind === "reload") return { kind, policy: random.pick(["api", "web"]) };
  return drawBurst(random, kind);
}

function drawBurst(random: SeededRandom, kind: Burst["kind"]): Burst {
  const policies = random.pick([["api"], ["api"], ["web"], ["api", "web"]]);
  const requests = policies.map((policy) => ({
    policy,
    ...random.pick(CALLERS),
    cost: random.pick([1, 2, 3, 3, 7]),
  }));

  // Some callers stay on one node, and a load balancer spreads the others.
  const stickyFrontend = oneIn({ random }, 3) ? random.below(FRONTEND_CHOICES) : undefined;
  const length = kind === "check" ? random.pick([1, 5, 40]) : random.between(1, 3);
  const frontends = Array.from({ length }, () => stickyFrontend ?? random.below(FRONTEND_CHOICES));
  return { kind, requests, frontends, gapMs: random.pick([0, 10, 60]) };
}
