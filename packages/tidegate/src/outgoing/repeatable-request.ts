// Keeps the arguments of a call of `fetch`, so that it can be sent later, and again after a denial.

import { untilAborted } from "../calls/abort.ts";
import { copyFetchArguments, type FetchArguments, mergeFetchArguments } from "./fetch-arguments.ts";
import type { CallTarget } from "./pauses/quota-scopes.ts";
import { isWebStream } from "./response-body.ts";

export class RepeatableRequest {
  readonly #input: FetchArguments[0];
  #init: FetchArguments[1];
  /** The URL, method, headers, body and signal that result from both arguments. */
  #merged: ReturnType<typeof mergeFetchArguments>;
  /** A clone, if the body came inside a Request. Sending uses up such a body, so a retry needs that of the clone. */
  #cloneForRetry: Request | undefined;

  constructor(given: FetchArguments, { mayRetry }: { readonly mayRetry: boolean }) {
    const [input, init] = copyFetchArguments(...given);
    this.#input = input;
    this.#init = init;
    this.#merged = mergeFetchArguments(input, init);

    const hasBodyInRequest = !init?.body && isWebStream(this.#merged.body);
    this.#cloneForRetry = mayRetry && hasBodyInRequest ? (input as Request).clone() : undefined;
  }

  get signal(): AbortSignal | undefined {
    return this.#merged.signal;
  }

  get target(): CallTarget {
    return this.#merged;
  }

  /** Whether the method only reads, so that it does no harm if the API carries it out twice. */
  get isReadOnly(): boolean {
    return /^(GET|HEAD)$/i.test(this.#merged.method);
  }

  /** A stream can be sent only once, unless we have a clone. */
  get canSendAgain(): boolean {
    return !isStream(this.#merged.body) || this.#cloneForRetry !== undefined;
  }

  /** Whether sending uses up the body, so that a retry needs `restoreBody`. */
  get hasOneTimeBody(): boolean {
    return this.#cloneForRetry !== undefined;
  }

  /** Returns a copy for the application's functions, such as `key`. It has the body only if that is a string. */
  copyForInspection(): Request {
    const { url, method, headers, body } = this.#merged;
    return new Request(url, { method, headers, body: typeof body === "string" ? body : null });
  }

  sendWith(send: typeof fetch): Promise<Response> {
    return send(this.#input, this.#init);
  }

  /** Replaces a body that sending uses up by a copy in memory, which can be sent any number of times. */
  async restoreBody(): Promise<void> {
    const body = await untilAborted(this.#cloneForRetry!.blob(), this.signal);
    this.#cloneForRetry = undefined;
    this.#merged = { ...this.#merged, body };

    // `init` may itself be a Request. Its fields are then getters, which the spread loses, so they are repeated.
    const { method, headers, signal } = this.#merged;
    this.#init = { ...this.#init, method, headers, signal: signal ?? null, body };
  }
}

/** Old streams of Node, such as those of the package form-data, can be recognised only by `pipe`. */
function isStream(body: unknown): boolean {
  if (typeof body !== "object" || body === null) return false;
  return isWebStream(body) || Symbol.asyncIterator in body || "pipe" in body;
}
