// Decides connections, messages and calls of sockets and gRPC. These servers have no error handler for a middleware, so
// an error is logged and becomes a refusal.

import type { Decision } from "../decision.ts";
import { logError } from "../runtime/warnings.ts";
import type { ManualExchange, Outcome } from "./exchange.ts";
import { Guard } from "./guard.ts";
import type { CommonOptions, ProxyOptions } from "./options.ts";
import { denialProblem } from "./problem-details.ts";

/** The reason that a client receives. It never contains the key or the text of an error. */
export interface Refusal {
  /** 429: over the limit. 503: the store did not answer and the policy denies. 500: an error in the server. */
  readonly status: 429 | 500 | 503;
  readonly detail: string;
  /** Milliseconds until a retry can succeed; null if no wait helps. */
  readonly retryAfterMs: number | null;
}

/** Options for sockets and gRPC. */
export interface AdmissionOptions<Request, Answer, Result, Name extends string = string>
  extends CommonOptions<Request, Name>,
    ProxyOptions {
  /** Called for a denial. Return an answer to replace the default one, nothing to send that, or true to proceed. */
  readonly onDenied?: (
    request: Request,
    decision: Decision,
  ) => Choice<Answer> | Promise<Choice<Answer>>;
  /** Called once, when the connection, message or call is over. Return true to refund it. */
  readonly refundWhen?: (request: Request, outcome: Result) => boolean;
  /** Receives errors, such as those of a key function. The request is refused. Default: the console. */
  readonly onError?: (error: unknown, request: Request) => void;
}

// biome-ignore lint/suspicious/noConfusingVoidType: a function without a return statement must fit.
type Choice<Answer> = Answer | true | void;

/** A request that must not proceed. */
export interface Refused<Answer> {
  readonly refusal: Refusal;
  /** The result of `onDenied`. */
  readonly answer?: Answer | undefined;
}

export type Admission<Answer> = "proceed" | "gone" | Refused<Answer>;

/**
 * Creates a function that decides requests. It rejects only if `onError` throws.
 * @param own names of further options.
 */
export function createAdmission<Request extends object, Answer, Result extends Outcome>(
  options: AdmissionOptions<Request, Answer, Result>,
  clientAddress: (request: Request) => string,
  own: readonly string[] = [],
): (request: Request, exchange: ManualExchange<Result>) => Promise<Admission<Answer>> {
  const guard = new Guard<Request, ManualExchange<Result>>(
    {
      options: ["trustProxy", "onError", ...own],
      clientAddress,
      exchange: (_request, exchange) => exchange,
      outcome: (exchange) => exchange.outcome,
    },
    options,
  );
  return async (request, exchange) => {
    try {
      const verdict = await guard.decide(request, exchange);
      if (typeof verdict === "string") return verdict;
      const answer = await options.onDenied?.(request, verdict);
      if (answer === true) return "proceed";
      const { status, detail } = denialProblem(verdict);
      return {
        refusal: { status, detail, retryAfterMs: verdict.retryAfterMs },
        answer: answer ?? undefined,
      };
    } catch (error) {
      (options.onError ?? logError)(error, request);
      return { refusal: { status: 500, detail: "The rate limiter failed.", retryAfterMs: null } };
    }
  };
}
