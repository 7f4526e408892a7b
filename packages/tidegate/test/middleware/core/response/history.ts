// Runs the steps of a random history on a real limiter, for the test of the headers that its decisions get.

import {
  createLimiter,
  type Decision,
  type Held,
  type Limit,
  type Limiter,
  memoryStore,
  type PolicyOptions,
} from "tidegate";
import type { Prediction } from "./header-rules.ts";

const START_US = Date.UTC(2026, 1, 27, 22) * 1_000;
/** The key "paused" is blocked for this long, which is no whole number of seconds. */
const PAUSE_MS = 45_678;

export interface Step {
  readonly gapUs: number;
  readonly call: "check" | "peek" | "settle" | "release";
  readonly cost: number;
  readonly key: string;
  /** Whether to move the clock ahead, and verify the predictions of this step's headers. */
  readonly verifiesPredictions: boolean;
}

interface StepResult {
  readonly decision: Decision;
  readonly cost: number;
}

/** A limiter with one policy, overrides for four keys, and a clock that the test moves. */
export class History {
  nowUs = START_US;
  readonly limiter: Limiter;
  readonly #hasPermits: boolean;
  readonly #held: Held[] = [];

  constructor(policy: PolicyOptions, vip: readonly Limit[]) {
    const clock = { now: () => this.nowUs };
    this.#hasPermits = policy.limits.some(({ algorithm }) => algorithm === "concurrency");
    const overrides = [
      { key: "vip", limits: this.#hasPermits ? policy.limits : vip, only: true },
      { key: "unlimited", unlimited: true },
      { key: "blocked", blocked: true },
      { key: "paused", blocked: true, until: START_US / 1_000 + PAUSE_MS },
    ];
    this.limiter = createLimiter({
      policies: { api: { ...policy, overrides } },
      store: memoryStore({ clock }),
      clock,
    });
  }

  /** Runs a step. Returns its decision, and the cost that a retry would have. */
  async step(step: Step): Promise<StepResult> {
    const { call, cost, key } = step;
    if (call === "peek") return { decision: await this.peek(key, cost), cost };
    return this.#hasPermits ? this.#takePermit(step) : this.#takeUnits(step);
  }

  async #takeUnits({ call, cost, key }: Step): Promise<StepResult> {
    const request = { policy: "api", key };
    if (call !== "settle")
      return { decision: await this.limiter.check({ ...request, cost }), cost };

    const reservation = await this.limiter.reserve({ ...request, cost: 1 });
    return { decision: await this.limiter.settle(reservation, cost), cost: 0 };
  }

  /** "release" first returns the latest permit. The other calls abandon it, so that it lasts for its ttl. */
  async #takePermit({ call, cost, key }: Step): Promise<StepResult> {
    const held = this.#held.pop();
    if (call === "release" && held !== undefined) await this.limiter.settle(held);

    const permitCost = Math.max(cost, 1);
    const permit = await this.limiter.reserve({ policy: "api", key, cost: permitCost });
    if (permit.allowed) this.#held.push(permit);
    return { decision: permit, cost: permitCost };
  }

  peek(key: string, cost: number): Promise<Decision> {
    return this.limiter.peek({ policy: "api", key, cost });
  }

  /** Peeks at the time of each prediction, in order. Leaves the clock there, since states cannot go back. */
  async verify(predictions: readonly Prediction[], key: string): Promise<void> {
    const start = this.nowUs;
    for (const { afterUs, cost, verify } of predictions.toSorted((a, b) => a.afterUs - b.afterUs)) {
      this.nowUs = start + afterUs;
      verify(await this.peek(key, cost));
    }
  }
}
