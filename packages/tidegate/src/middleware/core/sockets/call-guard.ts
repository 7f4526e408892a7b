// Decides connections, messages and calls of sockets and gRPC. These servers have no error handler for a middleware, so
// an error is logged and becomes a denial. A "denial" is our default reply, and an "answer" is one that the application
// returns from `onDenied` to replace it.

import type { Decision } from "../../../decisions/decision.ts";
import { denialProblem } from "../../../decisions/problem-details.ts";
import { MAX_WAIT_MS } from "../../../options/duration.ts";
import { reportError } from "../../../runtime/report-error.ts";
import type { ManualExchange, RequestOutcome } from "../exchange.ts";
import type { Framework } from "../framework.ts";
import { Guard } from "../guard.ts";
import { PROCEED } from "../guard-result.ts";
import type { CommonOptions, ProxyOptions } from "../options/options.ts";
import type { RefundWhen } from "../options/refund-when.ts";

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
  /** The result of `onDenied`, to be sent instead of the default answer. */
  readonly answer?: Answer | undefined;
}

/** "gone" means that the client has disconnected, so the request must neither proceed nor be answered. */
export type Verdict<Answer> = "proceed" | "gone" | Denied<Answer>;

/** Decides a request, and never rejects. The caller ends `exchange` when the request is over, to release its permit. */
export type CallGuard<Request, Answer, Result extends RequestOutcome> = (
  request: Request,
  exchange: ManualExchange<Result>,
) => Promise<Verdict<Answer>>;

/** The differences between ws, Socket.IO and gRPC. */
interface Protocol<Request> extends Pick<Framework<Request, never>, "clientIp" | "isBursty"> {
  /**
   * Whether a result of `onDenied` can be sent. An arrow function may return any value by accident, such as the socket
   * from `socket.disconnect()`. If this throws, the error goes to `onError`.
   */
  readonly isAnswer: (result: unknown) => boolean;
  /** Names of the options besides those in CallGuardOptions. */
  readonly extraOptions?: readonly string[];
}

export function createCallGuard<Request extends object, Answer, Result extends RequestOutcome>(
  options: CallGuardOptions<Request, Answer, Result>,
  { clientIp, isAnswer, extraOptions = [], isBursty = false }: Protocol<Request>,
): CallGuard<Request, Answer, Result> {
  // These servers have no response object, so the exchange takes its place.
  const framework: Framework<Request, ManualExchange<Result>> = {
    extraOptions: ["trustProxy", "onError", ...extraOptions],
    isBursty,
    clientIp,
    exchange: (_request, exchange) => exchange,
  };
  const guard = new Guard(framework, options);

  return async (request, exchange) => {
    try {
      const result = await guard.decide(request, exchange);
      if (result === "proceed" || result === "gone") return result;

      const answer = await options.onDenied?.(request, result, () => PROCEED);
      if (answer === PROCEED) return "proceed";

      return {
        denial: toDenial(result),
        answer: isAnswer(answer) ? (answer as Answer) : undefined,
      };
    } catch (error) {
      void reportError(options, error, request);
      return { denial: { status: 500, detail: "The rate limiter failed.", retryAfterMs: null } };
    }
  };
}

function toDenial(decision: Decision): Denial {
  const { status, detail } = denialProblem(decision);
  const { retryAfterMs } = decision;
  const canWait = retryAfterMs !== null && retryAfterMs <= MAX_WAIT_MS;
  return { status, detail, retryAfterMs: canWait ? retryAfterMs : null };
}

/** Throws if an answer cannot be serialized. Call it in `isAnswer`, or the error would surface in the server later. */
export function requireJson(answer: unknown): void {
  JSON.stringify(answer);
}
