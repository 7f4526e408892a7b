// Draws the actions of a history (draw-history.ts): calls, changes of the policies "api" and "web", peeks and pauses.
// Recorded seeds depend on the order of the draws. A value that is repeated in the list of a pick() is more likely.

import type { Cost, Limit, PolicyOptions } from "tidegate";
import { isPartial } from "tidegate/internal/options";
import type { Action, Change, Request } from "./draw-history.ts";
import {
  drawLimits,
  drawOverride,
  drawPolicy,
  drawThrottle,
  type Features,
  KEYS,
  oneIn,
} from "./draw-policy.ts";

/** Draws the actions of one history, and keeps track of the policies and the time that they lead to. */
export class ActionDrawer {
  readonly policies: Record<string, PolicyOptions>;
  readonly #features: Features;
  /** By policy, the lists of limits that a request may bring along. */
  readonly #ownLimits: Record<string, Limit[][]>;
  #nowMs: number;
  #ids = 0;
  /** Undoes the change that is in force. */
  #undo: Change | undefined;

  constructor(features: Features, startMs: number) {
    this.#nowMs = startMs;
    this.#features = features;
    const forEachPolicy = <Value>(draw: (name: string) => Value) => ({
      api: draw("api"),
      web: draw("web"),
    });
    this.policies = forEachPolicy((name) => drawPolicy(features, name, startMs));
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
    // What a denied list charges to a shadow policy depends on the hash slots of a Redis Cluster, so draw no list.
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
    if (this.#oneIn(3)) return { kind: "reload", policy, options };
    if (this.#oneIn(2)) {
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

    // The admin API cannot always replace a key's override from the file. If either names a plan, it merges the two,
    // and if the new one ends, the earlier one applies again. It lifts no block, and puts limits on top of those that
    // the key has, also from a pattern. Only a reload replaces it then.
    const earlier = before.overrides!.find(({ key }) => key === override.key);
    const below = before.overrides!.filter(({ key }) => key === override.key || key.includes("*"));
    const needsReload =
      (isPartial(override) && below.some(({ limits, plan }) => limits ?? plan)) ||
      (earlier !== undefined &&
        (earlier.blocked ?? earlier.plan ?? override.plan ?? override.until) !== undefined);
    return needsReload
      ? { kind: "reload", policy, options: next }
      : { kind: "change", policy, options: next, override };
  }

  /** Requests for the same policy and key must choose the same limits. */
  #requests(): Request[] {
    const { hasQueue, coordination } = this.#features;
    // In a Redis Cluster, a denied list of several keys is rolled back, but a place in a queue cannot be given back.
    const needsSingleKey = hasQueue && coordination === "central";
    const requests: Request[] = [];
    const count = this.#features.random.pick([1, 1, 1, 2, 3]);
    while (requests.length < count) {
      let request = this.#request();
      if (needsSingleKey) request = { ...request, key: (requests[0] ?? request).key };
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
