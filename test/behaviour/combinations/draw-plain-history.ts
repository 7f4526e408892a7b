// Draws histories of checks and peeks under plain policies: one limit, and no feature. Redis has faster paths for
// those, which the histories of draw-history.ts hardly ever reach. Recorded seeds depend on the order of the draws.

import type { CoordinationName } from "tidegate";
import { createSeededRandom, type SeededRandom } from "tidegate-test-support/seeded-random";
import {
  type Action,
  FRONTEND_CHOICES,
  type History,
  type Request,
  STEPS,
} from "./draw-history.ts";
import { drawPlainPolicy, KEYS, oneIn } from "./draw-policy.ts";

export function drawPlainHistory(seed: number, coordination: CoordinationName): History {
  const random = createSeededRandom(seed);
  const policies = {
    api: drawPlainPolicy({ random, coordination }),
    web: drawPlainPolicy({ random, coordination }),
  };
  const steps = Array.from({ length: STEPS }, () => drawPlainAction(random));
  return {
    policies,
    steps: steps.map((action) => ({ ...action, frontend: random.below(FRONTEND_CHOICES) })),
    isExact: true,
  };
}

function drawPlainAction(random: SeededRandom): Action {
  const request = (): Request => ({
    policy: random.pick(["api", "web"]),
    key: random.pick(KEYS),
    cost: random.pick([1, 1, 2, 3, 5]),
  });
  const kind = random.pick(["check", "check", "check", "peek", "peek", "pause"] as const);
  if (kind === "pause") return { kind, ms: random.pick([1_000, 4_000, 11_000]) };
  if (kind === "peek") return { kind, request: request() };
  const requests = Array.from({ length: random.between(1, 3) }, request);
  return { kind, requests, obeys: oneIn({ random }, 4) };
}
