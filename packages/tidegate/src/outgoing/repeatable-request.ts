// Keeps the arguments of a call of `fetch`, so that it can be sent later, and again after a denial.

import { copyFetchArguments, type FetchArguments, mergeFetchArguments } from "./fetch-arguments.ts";
import { isWebStream } from "./watch-stream.ts";

export class RepeatableRequest {
  /**
   * A clone, if the body came inside a Request. Sending uses up that body, so the clone's body must be passed to
   * `replaceBody` before the first retry.
   */
  readonly spare: Request | undefined;

  readonly #input: FetchArguments[0];
  #init: FetchArguments[1];
  readonly #merged: ReturnType<typeof mergeFetchArguments>;

  constructor(given: FetchArguments, { mayRetry }: { readonly mayRetry: boolean }) {
    const [input, init] = copyFetchArguments(...given);
    this.#input = input;
    this.#init = init;
    this.#merged = mergeFetchArguments(input, init);

    const hasBodyInRequest = !init?.body && isWebStream(this.#merged.body);
    this.spare = mayRetry && hasBodyInRequest ? (input as Request).clone() : undefined;
  }

  get signal(): AbortSignal | undefined {
    return this.#merged.signal;
  }

  /** Whether the method only reads, so that it does no harm if the API carries it out twice. */
  get isReadOnly(): boolean {
    return /^(GET|HEAD)$/i.test(this.#merged.method);
  }

  /** A stream can be sent only once, unless we have a clone. */
  get canSendAgain(): boolean {
    return !isStream(this.#merged.body) || this.spare !== undefined;
  }

  /** Returns a copy for the application's functions, such as `key`. It has the body only if that is a string. */
  copyForInspection(): Request {
    const { url, method, headers, body } = this.#merged;
    return new Request(url, { method, headers, body: typeof body === "string" ? body : null });
  }

  sendWith(send: typeof fetch): Promise<Response> {
    return send(this.#input, this.#init);
  }

  replaceBody(body: Blob): void {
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
