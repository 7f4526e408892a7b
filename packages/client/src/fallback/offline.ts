// How a client decides while the service is unavailable. With `localFallback`, a limiter in its memory counts the
// requests. Without it, uncounted-policies.ts implements the same interface.

import {
  type Decision,
  isCounted,
  type LimitChoice,
  type Limiter,
  type PolicyDescription,
  type Requests,
} from "tidegate";
import type { LocalFallback } from "../local-fallback.ts";
import type { BatchAnswer } from "../protocol.ts";

/** The caller's call, such as a check or a reservation, for a limiter in the client. */
export type LocalCall<Result> = (limiter: Limiter, requests: Requests) => Promise<Result>;

export interface Offline {
  /** @throws TidegateError UNKNOWN_POLICY if the client does not count. */
  readonly limiter: Limiter;
  /** Describes a policy or a plan, whatever override the key has in the service. */
  describe(policy: string, key?: string, choice?: LimitChoice): PolicyDescription;
  decide<Result>(requests: Requests, call: LocalCall<Result>): Promise<Result | Decision>;
  /** Whether `limiter` refunds and resets the keys of a policy in place of the service. */
  isLocal(policy: string | undefined): boolean;
  /** Ends the fallback's blocks of the keys that the service has allowed. */
  observe(answer: BatchAnswer, askedAt: number): void;
}

export function createCounting(fallback: ReturnType<ReturnType<LocalFallback>>): Offline {
  const { limiter, isLocal } = fallback;
  return {
    limiter,
    isLocal,
    describe: (policy, key, choice) => limiter.describe(policy, key, choice),
    decide: (requests, call) => call(limiter, requests),
    observe({ result }, askedAt) {
      // The result of checkEach is an array, and that of a list has parts.
      for (const whole of [result].flat() as Decision[]) {
        for (const decision of whole.parts ?? [whole]) {
          if (decision && isCounted(decision)) fallback.observe(decision, askedAt);
        }
      }
    },
  };
}
