// One attempt of `limitFetch`: it waits until the limiter allows the call, sends it, and pauses its key if the API's
// response asks for that. Retries are left to the caller.

import type { CheckRequest, KeyRequest, Limiter, Reservation } from "../limiter.ts";
import { denialProblem, PROBLEM_HEADERS } from "../middleware/core/response/problem-details.ts";
import { MAX_WAIT_MS } from "../options/duration.ts";
import { withResolvers } from "../platform/es2024.ts";
import type { LimitFetchOptions } from "./options.ts";
import { PAUSED, Pauses } from "./pauses/pauses.ts";
import { parseDurationOption, sleep } from "./time.ts";
import { isWebStream, watchStream, withBody } from "./watch-stream.ts";

/** The wait after a denial that states no time. It doubles with each further denial. */
export const FIRST_BACKOFF_MS = 1_000;

export interface FetchCall {
  /** The policy and the key that stand for the API's quota. */
  readonly key: KeyRequest;
  readonly cost: CheckRequest["cost"];
  readonly signal: AbortSignal | undefined;
  readonly send: () => Promise<Response>;
  /** Returns the rest of the option `maxWait`, which may be Infinity. */
  readonly remainingWaitMs: () => number;
}

interface Attempt {
  /** The API's response, or one of ours if the call was not sent. */
  readonly response: Response;
  /** Set if the API denied the call, and a retry can succeed. */
  readonly retryAfterMs?: number | undefined;
}

export class FetchAttempts {
  readonly #limiter: Limiter;
  readonly #readTimeoutMs: number;
  readonly #pauses: Pauses;

  constructor(options: LimitFetchOptions) {
    const { limiter, readTimeout = "1m" } = options;
    this.#limiter = limiter;
    this.#readTimeoutMs = parseDurationOption("readTimeout", readTimeout);
    this.#pauses = new Pauses(options);
  }

  /** Resolves as soon as the headers have arrived. The call keeps its concurrency permit until its body has too. */
  async attempt(call: FetchCall): Promise<Attempt> {
    const { key, cost, signal } = call;

    // The limiter enforces most pauses. Only a pause that could not be stored there must be waited out here.
    const pauseMs = this.#pauses.localPauseMs(key);
    if (pauseMs > call.remainingWaitMs()) return notSent({ status: 429, detail: PAUSED }, pauseMs);
    await sleep(this.#limiter, pauseMs, signal);

    const answered = withResolvers<Attempt>();
    const send = (reservation: Reservation) => this.#send(call, reservation, answered.resolve);
    const waitMs = call.remainingWaitMs();
    const maxWait = waitMs === Number.POSITIVE_INFINITY ? undefined : `${waitMs}ms`;
    const options = signal ? { maxWait, signal } : { maxWait };

    const finished = this.#limiter.schedule({ ...key, cost }, send, options).then((turn) => {
      if (!turn.allowed) return notSent(denialProblem(turn), turn.retryAfterMs);
      return turn.value === "sent" ? answered.promise : this.attempt(call);
    });
    return Promise.race([answered.promise, finished]);
  }

  /** Runs when it is the call's turn. The limiter holds the call's permit until this method has finished. */
  async #send(
    call: FetchCall,
    reservation: Reservation,
    onAnswer: (attempt: Attempt) => void,
  ): Promise<"sent" | "paused"> {
    const { key, signal } = call;

    // A local pause began while the call waited. Give the units back: it needs a new turn after the pause.
    if (this.#pauses.localPauseMs(key) > 0) {
      await this.#limiter.settle(reservation, 0);
      return "paused";
    }

    // No pause holds back an unlimited key, or a policy in shadow mode. A retry would come too early, so none is made.
    const ignoresPauses =
      reservation.limitName === "unlimited" || this.#limiter.describe(key.policy!, key.key).shadow;

    const sent = this.#pauses.begin(key);
    try {
      const response = await call.send();
      const requestedWaitMs = await sent.pauseIfAsked(response, FIRST_BACKOFF_MS);
      const retryAfterMs = ignoresPauses ? undefined : requestedWaitMs;

      // There is no body, or it is a stream of Node from node-fetch, which we pass on unwatched.
      if (!isWebStream(response.body)) {
        onAnswer({ response, retryAfterMs });
        return "sent";
      }

      const bodyEnded = withResolvers<void>();
      const body = watchStream(response.body!, {
        signal,
        timeoutMs: this.#readTimeoutMs,
        sizeOf: (chunk) => chunk.length,
        onEnd: async () => bodyEnded.resolve(),
      });
      onAnswer({ response: withBody(response, body), retryAfterMs });
      await bodyEnded.promise;
      return "sent";
    } finally {
      sent.end();
    }
  }
}

/** Creates the response for a call that got no turn in time. */
function notSent(
  problem: { status: number; detail: string },
  retryAfterMs: number | null,
): Attempt {
  // The caller has set the longest wait. Without X-Should-Retry, many SDKs would wait again.
  const headers = new Headers({ ...PROBLEM_HEADERS, "X-Should-Retry": "false" });
  if (retryAfterMs !== null) {
    headers.set("Retry-After", `${Math.ceil(Math.min(retryAfterMs, MAX_WAIT_MS) / 1_000)}`);
  }

  // SDKs show either `message` or `error.message` in their error.
  const message = `Tidegate did not send the request. ${problem.detail}`;
  const body = { ...problem, message, error: { message } };
  return { response: Response.json(body, { status: problem.status, headers }) };
}
