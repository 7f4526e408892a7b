// The state of a model of a limiter, written from docs/calls.md. It shares no code with the limiter, and does not
// decide: it follows the answers that it is given, charges the allowed requests, and throws if one breaks a promise.
//
// While the model is exact, it knows every count, and judges denials and times to retry too. Otherwise its counts are
// lower bounds, and it can only tell that too much was allowed. The files beside this one have its rules, by subject.

import type { Decision, KeyStatus, PolicyOptions } from "tidegate";
import type { Policies, Request } from "../draw-history.ts";
import { ModelKey } from "./model-key.ts";
import { costOf, limitsOf } from "./model-limits.ts";

/** The fields of an answer that a frontend shows. */
export type Answer = Pick<Decision, "allowed"> &
  Partial<KeyStatus> & {
    /** From a `Retry-After`. */
    readonly roundedWaitMs?: number | undefined;
    /** Whether the frontend also charges a key that an override blocks. */
    readonly chargesBlocked?: boolean;
    /** Whether the frontend uses the plan or limits of the key's last charge. */
    readonly remembers?: boolean;
  };

/** The requests of a call for one policy and key, with the limits and the override that apply to them. */
export interface Target extends ReturnType<typeof limitsOf> {
  readonly requests: Request[];
  readonly policy: PolicyOptions;
  readonly key: ModelKey;
}

export class Model {
  readonly nowMs: () => number;
  readonly #policies: Record<string, PolicyOptions>;
  readonly #keys = new Map<string, ModelKey>();
  #isExact: boolean;

  constructor(policies: Policies, nowMs: () => number, { isExact = true } = {}) {
    this.#policies = { ...policies };
    this.#isExact = isExact;
    this.nowMs = nowMs;
  }

  get isExact(): boolean {
    return this.#isExact;
  }

  /** From now on, the counts are only lower bounds. */
  loseExactness(): void {
    this.#isExact = false;
  }

  get policies(): Policies {
    return this.#policies;
  }

  setPolicy(name: string, options: PolicyOptions): void {
    this.#policies[name] = options;
  }

  /** Groups requests by policy and key, and opens the target of each group. */
  openTargets(requests: readonly Request[]): Target[] {
    const groups = Map.groupBy(requests, keyNameOf);
    return Array.from(groups.values(), (group) => this.openTarget(group));
  }

  /** Finds or creates the key that the requests share, and brings it up to date with the limits now in force. */
  openTarget(requests: Request[]): Target {
    const first = requests[0]!;
    const policy = this.#policies[first.policy]!;
    const key = this.#keys.get(keyNameOf(first)) ?? new ModelKey();
    this.#keys.set(keyNameOf(first), key);

    const { plan, limits } = first;
    key.requested.set(choiceOf(first), limits ? { limits } : { plan });

    const inForce = limitsOf(policy, first, this.nowMs());
    for (const limit of inForce.limits) {
      key.refill(limit, this.nowMs());
      const hasDropped = key.dropOverflow(limit, this.nowMs());
      if (hasDropped) this.loseExactness();
    }
    return { requests, policy, key, ...inForce };
  }
}

const keyNameOf = ({ policy, key }: Request) => `${policy} ${key}`;

/** The choice of a request that names neither a plan nor limits, and so gets those of its policy. */
export const NO_CHOICE = "";

/** Names the plan or the limits that a request chooses. */
export function choiceOf({ plan, limits }: Request): string {
  if (plan !== undefined) return plan;
  if (limits === undefined) return NO_CHOICE;
  return JSON.stringify(limits.map((limit) => Object.entries(limit).sort()));
}

export function costIn({ requests }: Target, unit: string): number {
  return requests.reduce((sum, request) => sum + costOf(request, unit), 0);
}

/** Whether an override decides, so that nothing is counted. */
export function isUncounted({ override }: Target): boolean {
  return Boolean(override?.blocked || override?.unlimited);
}

/** Whether an override denies the whole call. */
export function isBlocking({ override, policy }: Target): boolean {
  return Boolean(override?.blocked && !policy.shadow);
}
