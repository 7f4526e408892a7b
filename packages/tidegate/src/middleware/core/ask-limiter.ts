// Decides a request with the call that its policies need: `check`, or `schedule` for a queue, a permit or a refund.
// It is independent of the framework, and leaves the response to its caller.

import { hasTrait } from "../../algorithms/algorithms.ts";
import { scheduleSoon } from "../../calls/permit-wait.ts";
import type { Decision } from "../../decisions/decision.ts";
import type {
  CheckRequest,
  Limiter,
  PolicyDescription,
  Requests,
  Reservation,
  SettleOptions,
} from "../../limiter.ts";
import { memoize } from "../../policy/memoize.ts";
import { createSystemClock } from "../../runtime/system-clock.ts";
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

export const isAdaptive = memoize(({ limits }: PolicyDescription) =>
  limits.some(({ algorithm }) => algorithm === "adaptive"),
);

export function requestsOf(questions: readonly Question[]): Requests {
  return questions.length === 1 ? questions[0]!.request : questions.map(({ request }) => request);
}

/** Called when an exchange is over. */
export interface Ending {
  /** If it returns true, all units are given back. */
  readonly isRefunded?: (() => boolean) | undefined;
  /** Whether a later middleware has denied the request. Its 429 is no overload. */
  readonly isDenied: () => boolean;
}

let clock: ReturnType<typeof createSystemClock> | undefined;

/**
 * Measures from the end of the request to the beginning of the response, so that a slow sender or reader, or a long
 * stream, does not move an adaptive limit. A request that never ends says nothing about the backend.
 */
function watchWork(exchange: Exchange, isDenied: () => boolean): () => SettleOptions {
  clock ??= createSystemClock();
  const { steady } = clock;
  let startUs: number | undefined;
  let endUs: number | undefined;
  const start = () => {
    startUs = steady();
  };
  if (!exchange.onceReceived?.(start)) start();
  exchange.onceAnswered(() => {
    endUs ??= steady();
  });
  return () => ({
    outcome: startUs === undefined || isDenied() ? "other" : exchange.workOutcome(),
    latencyMs: startUs === undefined ? 0 : Math.max((endUs ?? steady()) - startUs, 0) / 1_000,
  });
}

/**
 * Resolves with a denial, or when the request may proceed: after its delay, and with its permits. It is settled when
 * the exchange is over.
 * @returns undefined if the client has disconnected while it waited.
 */
export function hold(
  limiter: Limiter,
  questions: readonly Question[],
  exchange: Exchange,
  { isRefunded, isDenied }: Ending,
): Promise<Decision | undefined> {
  const gone = new AbortController();
  const forget = exchange.onceOver(() => exchange.abandoned() && gone.abort());
  return new Promise<Decision | undefined>((resolve, reject) => {
    const work = (reservation: Reservation) => {
      resolve(reservation);
      const isKept = isRefunded !== undefined || reservation.permitTtlMs > 0;
      if (!isKept || reservation.ttlMs === 0) return undefined;
      const adapts = questions.some(({ description }) => isAdaptive(description));
      const answerOf = adapts ? watchWork(exchange, isDenied) : undefined;
      const settle = async () => {
        const used = isRefunded?.() ? 0 : undefined;
        if (used === undefined && reservation.permitTtlMs === 0) return;
        const answer = answerOf?.() ?? { outcome: isDenied() ? "other" : exchange.workOutcome() };
        // If this fails, the units stay charged.
        await limiter.settle(reservation, used, answer).catch(() => undefined);
      };
      return new Promise((over) => exchange.onceOver(() => over(settle())));
    };
    scheduleSoon(limiter, requestsOf(questions), work, { signal: gone.signal }).then(
      resolve,
      (error) => (error === gone.signal.reason ? resolve(undefined) : reject(error)),
    );
  }).finally(forget);
}
