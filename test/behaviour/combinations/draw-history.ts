// Draws the histories that run-history.ts runs. A history has two policies, "api" and "web", and a list of steps:
// calls, changes of policies, peeks and pauses. It depends only on its seed and its coordination, never on an answer.
//
// Recorded seeds depend on the order of the draws, so do not add, remove or reorder one.

import type {
  CheckRequest,
  CoordinationName,
  Cost,
  OverrideOptions,
  PolicyOptions,
} from "tidegate";
import { createSeededRandom, type SeededRandom } from "tidegate-test-support/seeded-random";
import { ActionDrawer } from "./draw-actions.ts";
import { type Features, KEYS, oneIn } from "./draw-policy.ts";

/** A midnight in the future, because the admin API rejects an override that has ended by the real clock. */
export const START_MS = Date.UTC(2100, 2, 1);
export const STEPS = 50;
/** A step names its frontend by a number below this one, which every number of frontends up to six divides. */
export const FRONTEND_CHOICES = 60;

export type Request = CheckRequest & { readonly policy: string };
export type Policies = Readonly<Record<string, PolicyOptions>>;

/** A call that takes units. */
export type Ask =
  /** `obeys`: after a denial, the caller waits as told and asks again. */
  | {
      kind: "check" | "reserve";
      requests: Request[];
      id?: string;
      obeys: boolean;
      chargeDenied?: boolean;
    }
  | { kind: "schedule"; requests: Request[]; used: Cost | undefined };

/** `options` is the policy afterwards. A service gets "reload" from its file, and the others from its admin API. */
export interface Change {
  readonly kind: "reload" | "change" | "undo";
  readonly policy: string;
  readonly options: PolicyOptions;
  /** Set if a change is only this override. */
  readonly override?: OverrideOptions;
}

export type Action =
  | Ask
  | Change
  /** `back` selects an earlier call with an id: 0 is the latest. */
  | { kind: "settle"; back: number; used: Cost | undefined; isLost: boolean }
  | { kind: "extend" | "repeat"; back: number }
  | { kind: "refund" | "reset" | "block" | "peek" | "check nothing"; request: Request }
  | { kind: "pause"; ms: number };

/** `frontend` selects one of the nodes or frontends that can express the step. */
export type Step = Action & { readonly frontend: number };

export interface History {
  readonly policies: Policies;
  readonly steps: readonly Step[];
  /** Whether the model can tell every count. */
  readonly isExact: boolean;
}

export function drawHistory(seed: number, coordination: CoordinationName): History {
  const random = createSeededRandom(seed);
  const features = drawFeatures(random, coordination);
  // This draw has no other effect than that the seeds of failed-seeds.json keep their histories.
  random.below(3);

  const drawer = new ActionDrawer(features, START_MS);
  const policies = { ...drawer.policies };
  const steps = Array.from({ length: STEPS }, () => ({
    ...drawer.next(),
    frontend: random.below(FRONTEND_CHOICES),
  }));

  // The last peeks find wrong counts that no decision has shown.
  for (const policy of Object.keys(policies)) {
    for (const key of KEYS) steps.push({ kind: "peek", request: { policy, key }, frontend: 0 });
  }
  return { policies, steps, isExact: !features.changesRules };
}

function drawFeatures(random: SeededRandom, coordination: CoordinationName): Features {
  const changesRules = oneIn({ random }, 4);
  const hasBlockFor = oneIn({ random }, 4) && ["local", "central"].includes(coordination);
  const hasUnits = !oneIn({ random }, 3);
  return {
    random,
    coordination,
    changesRules,
    hasUnits,
    hasBlockFor,
    // The model cannot tell if `schedule` has started a block before it met a queue.
    hasQueue: !hasBlockFor && oneIn({ random }, 2),
    hasShadow: oneIn({ random }, 4),
    hasThrottle: changesRules && !oneIn({ random }, 3),
  };
}
