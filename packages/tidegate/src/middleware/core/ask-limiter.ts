// Decides a request with the call that its policies need: `check`, or `schedule` for a queue, a permit or a refund.
// It is independent of the framework, and leaves the response to its caller.

import { hasTrait } from "../../algorithms/algorithms.ts";
import { scheduleSoon } from "../../calls/waiting/permit-wait.ts";
import type { Decision } from "../../decisions/decision.ts";
import type {
  CheckRequest,
  Limiter,
  PolicyDescription,
  Requests,
  Reservation,
} from "../../limiter.ts";
import { memoize } from "../../platform/memoize.ts";
import type { QueueHints } from "../../policy/request.ts";
import type { Exchange } from "./exchange.ts";

/** A request to the limiter for one policy. */
export interface Question {
  readonly request: CheckRequest & { readonly policy: string };
  /** The limits of the key. */
  readonly description: PolicyDescription;
  /** Whether a `check` is enough. */
  readonly isPlain: boolean;
}

// Descriptions are frozen, and V8 searches frozen arrays slowly.
const isPlain = memoize(
  ({ limits }: PolicyDescription) =>
    !hasTrait(limits, "holdsPermits") && !hasTrait(limits, "delays"),
);

/** Finds the limits of a request. A cost of 0 neither waits nor holds a permit. */
export function createQuestion(limiter: Limiter, request: Question["request"]): Question {
  const description = limiter.describe(request.policy, request.key, request);
  // The default policy, if there is none of the requested name.
  const { name: policy } = description;
  // A client of the service receives the end of an override only with a decision.
  const limits = description.limits.length > 0 ? description : limiter.describe(policy);
  return {
    request: policy === request.policy ? request : { ...request, policy },
    description,
    isPlain: request.cost === 0 || isPlain(limits),
  };
}

export function requestsOf(questions: readonly Question[]): Requests {
  return questions.length === 1 ? questions[0]!.request : questions.map(({ request }) => request);
}

/**
 * Resolves with a denial, or when the request may proceed: after its delay, and with its permits. It is settled when
 * the exchange is over.
 * @param findRefunds called when the exchange is over. Returns for each question whether its units are given back.
 * @returns undefined if the client has disconnected while it waited.
 */
export function hold(
  limiter: Limiter,
  questions: readonly Question[],
  exchange: Exchange,
  { findRefunds, maxQueueMs }: QueueHints & { readonly findRefunds?: () => boolean[] },
): Promise<Decision | undefined> {
  const gone = new AbortController();
  const forget = exchange.onceOver(() => exchange.abandoned() && gone.abort());
  return new Promise<Decision | undefined>((resolve, reject) => {
    const work = (reservation: Reservation) => {
      resolve(reservation);
      const isKept = findRefunds !== undefined || reservation.permitTtlMs > 0;
      if (!isKept || reservation.ttlMs === 0) return undefined;
      const settle = async () => {
        const costs = findRefunds?.().map((isRefunded) => (isRefunded ? 0 : undefined)) ?? [];
        const used = new Set(costs).size > 1 ? costs : costs[0];
        if (used === undefined && reservation.permitTtlMs === 0) return;
        // If this fails, the units stay charged.
        await limiter.settle(reservation, used).catch(() => undefined);
      };
      return new Promise((over) => exchange.onceOver(() => over(settle())));
    };
    scheduleSoon(limiter, requestsOf(questions), work, { signal: gone.signal, maxQueueMs }).then(
      resolve,
      (error) => (error === gone.signal.reason ? resolve(undefined) : reject(error)),
    );
  }).finally(forget);
}
