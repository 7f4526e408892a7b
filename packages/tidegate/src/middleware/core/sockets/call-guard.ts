// Decides connections, messages and calls of sockets and gRPC. These servers have no error handler for a middleware, so
// an error is logged and becomes a denial.

import type { Decision } from "../../../decisions/decision.ts";
import { MAX_WAIT_MS } from "../../../options/duration.ts";
import { logError } from "../../../runtime/warnings.ts";
import type { ManualExchange, RequestOutcome } from "../exchange.ts";
import { Guard, PROCEED } from "../guard.ts";
import type { CommonOptions, ProxyOptions } from "../options/options.ts";
import type { RefundWhen } from "../options/refund-when.ts";
import { denialProblem } from "../response/problem-details.ts";

/** The reason that a client receives. It never contains the key or the message of an error. */
export interface Denial {
  /** 429: over the limit. 503: the store did not answer and the policy denies. 500: an error in the server. */
  readonly status: 429 | 500 | 503;
  readonly detail: string;
  /** Milliseconds until a retry can succeed; null if no wait of up to 20 days helps. */
  readonly retryAfterMs: number | null;
}

/** Options for sockets and gRPC. */
export interface CallGuardOptions<Request, Answer, Result, Name extends string = string>
  extends CommonOptions<Request, Name>,
    ProxyOptions {
  /** Called for a denial. Return an answer, or `next()` to proceed. Any other result sends the default answer. */
  readonly onDenied?: (
    request: Request,
    decision: Decision,
    next: () => symbol,
  ) => Choice<Answer> | Promise<Choice<Answer>>;
  /** Called once, when the connection, message or call is over. Return true to refund it. */
  readonly refundWhen?: RefundWhen<(request: Request, outcome: Result) => boolean, Name>;
  /** Receives errors, such as those of a key function. The request is denied. Default: the console. */
  readonly onError?: (error: unknown, request: Request) => void;
}

// biome-ignore lint/suspicious/noConfusingVoidType: a function without a return statement must fit.
type Choice<Answer> = Answer | symbol | void;

/** A request that must not proceed. */
export interface Denied<Answer> {
  readonly denial: Denial;
  /** The result of `onDenied`. */
  readonly answer?: Answer | undefined;
}

export type Verdict<Answer> = "proceed" | "gone" | Denied<Answer>;

/** For `isAnswer`. Throws if the value cannot be serialized, so that the error reaches `onError` and not the server. */
export function requireJson(value: unknown): true {
  JSON.stringify(value);
  return true;
}

/** Passes an error to `onError`. Never rejects, because that would end the process. */
export async function reportError<Request>(
  { onError = logError }: { readonly onError?: (error: unknown, request: Request) => unknown },
  error: unknown,
  request: Request,
): Promise<void> {
  try {
    await onError(error, request);
  } catch (failure) {
    logError(failure);
  }
}

/**
 * Creates a function that decides requests. It never rejects.
 * @param isAnswer whether a result of `onDenied` can be sent. An arrow function may return any value by accident, such
 * as the socket from `socket.disconnect()`.
 * @param extraOptions names of further options.
 * @param hasBacklog see Framework.
 */
export function createCallGuard<Request extends object, Answer, Result extends RequestOutcome>(
  options: CallGuardOptions<Request, Answer, Result>,
  clientIp: (request: Request) => string,
  isAnswer: (result: unknown) => boolean,
  { extraOptions = [] as readonly string[], hasBacklog = false } = {},
): (request: Request, exchange: ManualExchange<Result>) => Promise<Verdict<Answer>> {
  const guard = new Guard<Request, ManualExchange<Result>>(
    {
      options: ["trustProxy", "onError", ...extraOptions],
      hasBacklog,
      clientIp,
      exchange: (_request, exchange) => exchange,
    },
    options,
  );
  return async (request, exchange) => {
    try {
      const verdict = await guard.decide(request, exchange);
      if (typeof verdict === "string") return verdict;
      const answer = await options.onDenied?.(request, verdict, () => PROCEED);
      if (answer === PROCEED) return "proceed";
      const { status, detail } = denialProblem(verdict);
      const waitMs = verdict.retryAfterMs ?? Number.POSITIVE_INFINITY;
      return {
        denial: { status, detail, retryAfterMs: waitMs > MAX_WAIT_MS ? null : waitMs },
        answer: isAnswer(answer) ? (answer as Answer) : undefined,
      };
    } catch (error) {
      void reportError(options, error, request);
      return { denial: { status: 500, detail: "The rate limiter failed.", retryAfterMs: null } };
    }
  };
}
