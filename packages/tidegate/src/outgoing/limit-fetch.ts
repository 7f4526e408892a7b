// A fetch for somebody else's API: it waits for its turn, follows the API's headers, and retries a denial.

import { untilAborted } from "../calls/abort.ts";
import type { CheckRequest, KeyRequest, Reservation } from "../limiter.ts";
import type { ByRequest } from "../middleware/core/options/options.ts";
import { denialProblem, PROBLEM_HEADERS } from "../middleware/core/response/problem-details.ts";
import { isZeroDuration, MAX_WAIT_MS, parseDurationWithUnit } from "../options/duration.ts";
import { withResolvers } from "../platform/es2024.ts";
import { systemRandom } from "../runtime/system.ts";
import { copyFetchArguments, mergeFetchArguments } from "./fetch-arguments.ts";
import { type LimitFetchOptions, validateFetchOptions } from "./options.ts";
import { nowMs, PAUSED, Pauses, sleep, UP_TO_A_DAY } from "./pauses/pauses.ts";
import { requirePauses } from "./pauses/require-pauses.ts";
import { isWebStream, watch, withBody } from "./watch-stream.ts";

interface Call {
  readonly key: KeyRequest;
  readonly cost: CheckRequest["cost"];
  readonly signal: AbortSignal | undefined;
  readonly send: () => Promise<Response>;
  /** Returns the rest of `maxWait`. */
  readonly leftMs: () => number;
}

interface Attempt {
  readonly response: Response;
  /** Set if the API denied the call, and a retry can succeed. */
  readonly retryAfterMs?: number | undefined;
}

/** Doubles with each retry. */
const FIRST_BACKOFF_MS = 1_000;

/**
 * Creates a `fetch` for somebody else's API. Each call waits for its turn under a policy, and holds its permit until
 * the body has arrived or is cancelled. If the API denies a call, or its headers show that the calls in flight use up
 * the quota, the key is blocked until it has room, in all processes. It reads `Retry-After` (RFC 9110), the fields of
 * draft-ietf-httpapi-ratelimit-headers, and the common forms of `X-RateLimit-Remaining` and `-Reset`.
 *
 * A call that gets no turn within `maxWait` is not sent. It resolves with status 429, or 503 if the limiter is
 * unavailable. A call rejects if `fetch` does, or with a TidegateError if it is invalid or the limiter is closed.
 * @throws TidegateError INVALID_OPTION with the option's name, or UNKNOWN_POLICY.
 * @example
 * const limited = limitFetch({ limiter, policy: "api", key: "our-account" });
 * const response = await limited("https://api.example.com/contacts");
 */
export function limitFetch<Name extends string>(options: LimitFetchOptions<Name>): typeof fetch {
  validateFetchOptions(options);
  if (typeof options.policy !== "function")
    requirePauses(options.limiter, "policy", options.policy);
  const { maxWait = Number.POSITIVE_INFINITY, retries = 2 } = options;
  const maxWaitMs = readMaxWait(maxWait);
  const attempt = createAttempt(options);
  const send = (options.fetch ?? fetch) as typeof fetch;

  return async (...given) => {
    const [input, init] = copyFetchArguments(...given);
    const untilMs = nowMs() + maxWaitMs;
    const { url, method, headers, body, signal } = mergeFetchArguments(input, init);
    const text = typeof body === "string" ? body : null;
    const choose = <Value>(option: ByRequest<Value, [Request]>) =>
      typeof option === "function"
        ? (option as (request: Request) => Value | Promise<Value>)(
            new Request(url, { method, headers, body: text }),
          )
        : option;
    // Sending a Request uses up its body, so the retries take that of a copy.
    const spare =
      retries > 0 && !init?.body && isWebStream(body) ? (input as Request).clone() : undefined;
    let sentInit = init;
    const call: Call = {
      key: {
        policy: await choose<string | undefined>(options.policy),
        key: await choose(options.key),
      },
      cost: await choose<Call["cost"]>(options.cost),
      signal,
      send: () => send(input, sentInit),
      leftMs: () => Math.max(untilMs - nowMs(), 0),
    };
    if (typeof options.policy === "function")
      requirePauses(options.limiter, "policy", call.key.policy);
    const maxRetries = isStream(body) && !spare ? 0 : retries;
    for (let retry = 0; ; retry++) {
      const { response, retryAfterMs } = await attempt(call);
      if (retryAfterMs === undefined || retry === maxRetries) return response;
      // The API may have carried out the request, and denied only the one after its redirect.
      if (response.redirected && !/^(GET|HEAD)$/i.test(method)) return response;
      // The key is blocked for `retryAfterMs`, so the rest of that time passes in the wait queue.
      const sleepMs = FIRST_BACKOFF_MS * 2 ** retry * (0.5 + systemRandom.next());
      if (Math.max(retryAfterMs, sleepMs) > call.leftMs()) return response;
      const discarded = isWebStream(response.body) ? response.body!.cancel() : response.text();
      discarded.catch(() => undefined);
      if (spare && retry === 0) {
        const copy = await untilAborted(spare.blob(), signal);
        // If `init` is a Request too, its fields are getters, which the spread loses.
        sentInit = { ...init, method, headers, signal: signal ?? null, body: copy };
      }
      await sleep(options.limiter, sleepMs, signal);
    }
  };
}

/** Returns a function that waits for a turn and sends a call once. It resolves with the headers; the turn goes on. */
function createAttempt(options: LimitFetchOptions) {
  const { limiter, readTimeout = "1m" } = options;
  const timeoutMs = parseDurationWithUnit("readTimeout", readTimeout, UP_TO_A_DAY);
  const pauses = new Pauses(options);

  return async function attempt(call: Call): Promise<Attempt> {
    const { key, cost, signal } = call;
    const pauseMs = pauses.localMs(key);
    if (pauseMs > call.leftMs()) return notSent({ status: 429, detail: PAUSED }, pauseMs);
    await sleep(limiter, pauseMs, signal);
    const answered = withResolvers<Attempt>();
    const work = async (reservation: Reservation) => {
      // A pause of this process began while the call waited. It needs a new turn after that.
      if (pauses.localMs(key) > 0) return void (await limiter.settle(reservation, 0));
      // No block holds such a key back, so its retry would come before the time that the API asks for.
      const isExempt =
        reservation.limitName === "unlimited" || limiter.describe(key.policy!, key.key).shadow;
      const sent = pauses.begin(key);
      try {
        const response = await call.send();
        const askedMs = await sent.follow(response, FIRST_BACKOFF_MS);
        const retryAfterMs = isExempt ? undefined : askedMs;
        const arrived = withResolvers<void>();
        const end = async () => arrived.resolve();
        // A response of node-fetch is passed on as it is, so its turn ends here.
        const body =
          isWebStream(response.body) &&
          watch(response.body!, { signal, timeoutMs, size: (chunk) => chunk.length, end });
        answered.resolve({ response: body ? withBody(response, body) : response, retryAfterMs });
        if (body) await arrived.promise;
        return "sent";
      } finally {
        sent.end();
      }
    };
    const maxWait = toMaxWait(call.leftMs());
    const scheduled = limiter
      .schedule({ ...key, cost }, work, { maxWait, ...(signal && { signal }) })
      .then((turn) => {
        if (!turn.allowed) return notSent(denialProblem(turn), turn.retryAfterMs);
        return turn.value === "sent" ? answered.promise : attempt(call);
      });
    return Promise.race([answered.promise, scheduled]);
  };
}

function readMaxWait(maxWait: string | number): number {
  if (maxWait === Number.POSITIVE_INFINITY) return maxWait;
  return isZeroDuration(maxWait) ? 0 : parseDurationWithUnit("maxWait", maxWait, UP_TO_A_DAY);
}

/** Converts the rest of a call's wait to the option of `schedule`. */
function toMaxWait(leftMs: number): string | undefined {
  return leftMs === Number.POSITIVE_INFINITY ? undefined : `${leftMs}ms`;
}

/** A stream can be sent only once. Old streams of Node, such as those of the package form-data, only have `pipe`. */
function isStream(body: unknown): boolean {
  if (typeof body !== "object" || body === null) return false;
  return isWebStream(body) || Symbol.asyncIterator in body || "pipe" in body;
}

function notSent(
  problem: { status: number; detail: string },
  retryAfterMs: number | null,
): Attempt {
  // The caller has set the longest wait. Without x-should-retry, many SDKs would wait again.
  const headers = new Headers({ ...PROBLEM_HEADERS, "X-Should-Retry": "false" });
  if (retryAfterMs !== null)
    headers.set("Retry-After", `${Math.ceil(Math.min(retryAfterMs, MAX_WAIT_MS) / 1_000)}`);
  // SDKs show one of these fields as the message of their error.
  const message = `Tidegate did not send the request. ${problem.detail}`;
  return {
    response: Response.json(
      { ...problem, message, error: { message } },
      { status: problem.status, headers },
    ),
  };
}
