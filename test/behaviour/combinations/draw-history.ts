// Draws the histories that run-history.ts runs. A history has two policies, "api" and "web", and a list of steps:
// calls, changes of policies, peeks and pauses. It depends only on its seed and its coordination, never on an answer.
//
// Recorded seeds depend on the order of the draws, so do not add, remove or reorder one. A value that is repeated in
// the list of a pick() is that much more likely.

import type {
  CheckRequest,
  CoordinationName,
  Cost,
  Limit,
  OverrideOptions,
  PolicyOptions,
} from "tidegate";
import { createSeededRandom, type SeededRandom } from "tidegate-test-support/seeded-random";
import {
  drawLimits,
  drawOverride,
  drawPlainPolicy,
  drawPolicy,
  drawThrottle,
  type Features,
  KEYS,
  oneIn,
} from "./draw-policy.ts";

/** A midnight in the future, because the admin API rejects an override that has ended by the real clock. */
export const START_MS = Date.UTC(2100, 2, 1);
const STEPS = 50;
/** A step names its frontend by a number below this one, which every number of frontends up to six divides. */
const FRONTEND_CHOICES = 60;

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

  const drawer = new ActionDrawer(features);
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

/** Checks and lists of plain policies, which histories with features hardly ever have. */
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

/** Draws the actions of one history, and keeps track of the policies and the time that they lead to. */
class ActionDrawer {
  readonly policies: Record<string, PolicyOptions>;
  readonly #features: Features;
  /** By policy, the lists of limits that a request may bring along. */
  readonly #ownLimits: Record<string, Limit[][]>;
  #nowMs = START_MS;
  #ids = 0;
  /** Undoes the change that is in force. */
  #undo: Change | undefined;

  constructor(features: Features) {
    this.#features = features;
    const forEachPolicy = <Value>(draw: (name: string) => Value) => ({
      api: draw("api"),
      web: draw("web"),
    });
    this.policies = forEachPolicy((name) => drawPolicy(features, name, START_MS));
    this.#ownLimits = forEachPolicy((name) => [0, 1].map(() => drawLimits(features, name)));
  }

  next(): Action {
    const { random, coordination } = this.#features;
    const back = random.pick([0, 0, 0, 1, 2]);
    const used = () => (this.#oneIn(4) ? undefined : this.#cost());
    const canBlock = coordination !== "hybrid" && coordination !== "gossip";
    const choices: [weight: number, draw: () => Action][] = [
      // Calls that take units
      [12, () => this.#ask("check")],
      [2, () => this.#charge()],
      [6, () => this.#ask("reserve")],
      [2, () => ({ kind: "schedule", requests: this.#requests(), used: used() })],
      // Calls on an earlier one
      [6, () => ({ kind: "settle", back, used: used(), isLost: this.#oneIn(4) })],
      [3, () => ({ kind: random.pick(["extend", "repeat"] as const), back })],
      // Reads
      [8, () => ({ kind: "peek", request: this.#request() })],
      [1, () => ({ kind: "check nothing", request: { ...this.#request(), cost: 0 } })],
      // Changes of a key, the policies and the time
      [1, () => ({ kind: "refund", request: this.#request() })],
      [1, () => ({ kind: "reset", request: this.#key() })],
      [canBlock ? 1 : 0, () => ({ kind: "block", request: this.#key() })],
      [5, () => this.#change()],
      [4, () => this.#pause()],
    ];

    const weighted = choices.flatMap(([weight, draw]) => Array<typeof draw>(weight).fill(draw));
    const drawAction = random.pick(weighted);
    return drawAction();
  }

  #oneIn(count: number): boolean {
    return oneIn(this.#features, count);
  }

  #ask(kind: "check" | "reserve"): Action {
    const id = this.#oneIn(4) ? { id: `id-${this.#ids++}` } : {};
    const requests = this.#requests();
    return { kind, requests, obeys: this.#oneIn(3), ...id };
  }

  #charge(): Action {
    // A denied list charges a shadow policy beyond its limits only if their keys share a slot.
    const requests = this.#features.hasShadow ? [this.#request()] : this.#requests();
    return { kind: "check", requests, obeys: false, chargeDenied: true };
  }

  #pause(): Action {
    const ms = this.#features.random.pick([300, 1_000, 4_000, 11_000]);
    this.#nowMs += ms;
    return { kind: "pause", ms };
  }

  /** A "change" is always undone by the next change of policies. */
  #change(): Change {
    const features = this.#features;
    const change = this.#undo ?? this.#newChange(features.random.pick(["api", "api", "web"]));
    const { kind, policy, options } = change;
    const before = this.policies[policy]!;
    this.#undo = kind === "change" ? { kind: "undo", policy, options: before } : undefined;
    this.policies[policy] = options;
    return change;
  }

  /** Draws a whole policy from the file, new limits through the admin API, or one override. */
  #newChange(policy: string): Change {
    const features = this.#features;
    const before = this.policies[policy]!;
    const options = drawPolicy(features, policy, this.#nowMs);
    if (oneIn(features, 3)) return { kind: "reload", policy, options };
    if (oneIn(features, 2)) {
      return { kind: "change", policy, options: { ...options, overrides: before.overrides! } };
    }

    return this.#overrideChange(policy);
  }

  #overrideChange(policy: string): Change {
    const features = this.#features;
    const before = this.policies[policy]!;
    const override = drawOverride(features, policy, features.random.pick(KEYS), this.#nowMs);
    const others = before.overrides!.filter(({ key }) => key !== override.key);
    const next = { ...before, overrides: [...others, override] };

    // The admin API lays a plan and another override of one key over each other, so only a reload replaces them.
    // And when its override ends, that of the file applies again.
    const earlier = before.overrides!.find(({ key }) => key === override.key);
    const isLayered =
      earlier !== undefined && (earlier.plan ?? override.plan ?? override.until) !== undefined;
    return isLayered
      ? { kind: "reload", policy, options: next }
      : { kind: "change", policy, options: next, override };
  }

  /** Requests for the same policy and key must choose the same limits. */
  #requests(): Request[] {
    const { hasQueue, coordination } = this.#features;
    const requests: Request[] = [];
    const count = this.#features.random.pick([1, 1, 1, 2, 3]);
    while (requests.length < count) {
      let request = this.#request();
      // A list across slots cannot give back a slot in a queue.
      if (hasQueue && coordination === "central")
        request = { ...request, key: (requests[0] ?? request).key };
      const earlierForKey = requests.find(
        ({ policy, key }) => policy === request.policy && key === request.key,
      );
      requests.push({ ...(earlierForKey ?? request), cost: request.cost! });
    }
    return requests;
  }

  #key(): Request {
    const { random } = this.#features;
    return { policy: random.pick(["api", "api", "web"]), key: random.pick(["ann", ...KEYS]) };
  }

  /** Half of the requests choose their limits: by a plan, by a list, or as CL.THROTTLE does. Gossip allows none. */
  #request(): Request {
    const { random, coordination, hasThrottle } = this.#features;
    const request = { ...this.#key(), cost: this.#cost() };
    if (coordination === "gossip" || this.#oneIn(2)) return request;

    const { policy } = request;
    if (hasThrottle && this.#oneIn(2)) {
      return {
        ...request,
        cost: random.pick([1, 1, 2, 0]),
        limits: drawThrottle(this.#features, policy),
      };
    }
    return this.#oneIn(3)
      ? { ...request, limits: random.pick(this.#ownLimits[policy]!) }
      : { ...request, plan: random.pick(Object.keys(this.policies[policy]!.plans!)) };
  }

  #cost(): Cost {
    const { random, hasUnits } = this.#features;
    if (!hasUnits || this.#oneIn(4)) return random.pick([1, 1, 1, 1, 2, 2, 3, 0, 7]);
    const tokens = random.between(0, 25);
    return this.#oneIn(3) ? { tokens } : { tokens, cents: random.between(0, 20) };
  }
}
