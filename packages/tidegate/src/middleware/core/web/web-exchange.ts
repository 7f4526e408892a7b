// Detects when a standard Response has been sent, so that its request can release a concurrency permit or be refunded.
//
// A Response has no event for that, so we watch its body, in one of two ways:
// - Pipe it through a stream of ours. That sees the true end, but the runtime no longer finds the length of the body,
//   and Bun loses its default type.
// - Read a clone of it, and send the original unchanged. That suits only bodies that are short and already complete.

import { IS_NODE, IS_WORKER } from "../../../platform/node-module.ts";
import { systemScheduler, systemTimer } from "../../../runtime/system.ts";
import { ManualExchange, type RequestOutcome } from "../exchange.ts";

/** How a request ended. */
export interface WebOutcome extends RequestOutcome {
  /** Status of the response; 500 if the handler threw, 499 if the client disconnected before there was one. */
  readonly status: number;
}

/** The status that nginx logs for a client that has disconnected. */
export const CLIENT_GONE = 499;

/** A body without a reader after this time was discarded, for example by an outer middleware. */
const UNREAD_MS = 1_000;

/** The longest body that is cloned. The clone is read at once, so the original waits in memory for a slow client. */
const MAX_CLONED_BYTES = 4 * 2 ** 20;
/** A chunk counts at least this much, so that many small ones do not block the process. */
const MIN_CHUNK_BYTES = 1_024;

/** How long a Cloudflare Worker stays alive after the response, to send the release of a permit or a refund. */
const LINGER_MS = 2_000;

/** The third argument of a handler in Cloudflare Workers. */
interface WorkerContext {
  waitUntil?(work: Promise<void>): void;
}

/** One request with its response. It ends with the last byte of the body, or when the request's signal aborts. */
export class WebExchange extends ManualExchange<WebOutcome> {
  readonly #request: Request;
  readonly #findContext: () => unknown;
  /** The status to report. It stays CLIENT_GONE until there is a response. */
  #status = CLIENT_GONE;

  /** @param findContext returns the WorkerContext, if there is one. */
  constructor(request: Request, findContext: () => unknown) {
    super();
    this.#request = request;
    this.#findContext = findContext;
  }

  /** Call it only on demand, because servers create the signal of a request on first use. */
  listenForDisconnect(): this {
    const { signal } = this.#request;
    if (signal.aborted) {
      this.#finish({ sent: false });
    } else {
      signal.addEventListener("abort", () => this.#finish({ sent: false }), { once: true });
    }
    return this;
  }

  /** Ends the exchange once `response` has been sent. Returns the response to send, which may be a replacement. */
  endAfter(response: Response): Response | Promise<Response> {
    if (!this.isWatched) return response;
    this.#status = response.status;

    // The response to HEAD sends no body, and an upgrade to WebSocket cannot be cloned.
    const sendsBody = response.status >= 200 && this.#request.method !== "HEAD";
    if (sendsBody) {
      // Node may cancel a body when its clone is collected, so there we always pipe.
      const { body } = IS_NODE ? response : response.clone();
      if (body !== null)
        return IS_NODE ? this.#pipe(response) : this.#readCloneOrPipe(response, body);
    }

    this.#finish({ sent: true });
    return response;
  }

  override end(outcome: WebOutcome): void {
    if (this.isWatched) {
      this.#keepWorkerAlive(() => new Promise((resolve) => systemTimer.after(LINGER_MS, resolve)));
    }
    super.end(outcome);
  }

  async #readCloneOrPipe(response: Response, clonedBody: ReadableStream): Promise<Response> {
    const reader = clonedBody.getReader();
    const reading = readToEnd(reader);

    // A Worker passes a compressed body on only if nobody reads the original. So there, a short declared length is
    // reason enough to use the clone, even if the body is still arriving.
    const isDeclaredShort = IS_WORKER && declaredLength(response) <= MAX_CLONED_BYTES;
    if (isDeclaredShort || (await withinTick(reading))) {
      const finished = this.#finishAfter(reading);
      this.#keepWorkerAlive(() => finished);
      return response;
    }

    reader.cancel().catch(() => {});
    return this.#pipe(response);
  }

  /** @param response must have a body. */
  async #pipe(response: Response): Promise<Response> {
    // Read `headers` before `body`: Bun derives Content-Type from the body only until `body` is accessed.
    const { status, statusText, headers } = response;
    const source = response.body!;

    const { readable, writable } = createPipe(source);
    const piping = source.pipeTo(writable).then(() => true);
    this.#finishAfter(piping);

    const cancelTimer = systemTimer.after(UNREAD_MS, () => {
      if (!readable.locked) this.#finish({ sent: false });
    });
    this.onceOver(cancelTimer);

    // In Node, a body that is already complete is sent as a Blob, so that it still gets Content-Length.
    let body: ReadableStream | Blob = readable;
    const isComplete = IS_NODE && !headers.has("transfer-encoding") && (await withinTick(piping));
    if (isComplete) {
      const chunks: Uint8Array<ArrayBuffer>[] = [];
      for await (const chunk of readable) chunks.push(chunk);
      body = new Blob(chunks);
    }

    // A Worker's response has the hidden option `encodeBody`, which survives only if we pass the response itself.
    return new Response(body, IS_WORKER ? response : { status, statusText, headers });
  }

  #finishAfter(sending: Promise<unknown>): Promise<void> {
    return sending.then(
      () => this.#finish({ sent: true }),
      () => this.#finish({ sent: false }),
    );
  }

  #finish({ sent }: RequestOutcome): void {
    this.end({ status: this.#status, sent });
  }

  /** A Worker cancels all pending calls of a request with its response. On other runtimes, `start` is not called. */
  #keepWorkerAlive(start: () => Promise<void>): void {
    const context = this.#findContext() as WorkerContext | undefined;
    context?.waitUntil?.(start());
  }
}

/** Returns Content-Length, or NaN if it is missing. */
function declaredLength({ headers }: Response): number {
  return Number(headers.get("content-length") ?? Number.NaN);
}

/** Reads and discards a cloned body. Returns false if it gave up, because the body is too long. */
async function readToEnd(reader: ReadableStreamDefaultReader<Uint8Array>): Promise<boolean> {
  let bytes = 0;
  while (true) {
    const { done, value } = await reader.read();
    if (done) return true;

    if (bytes > MAX_CLONED_BYTES) {
      reader.cancel().catch(() => {});
      return false;
    }
    bytes += Math.max(value.byteLength || 0, MIN_CHUNK_BYTES);
  }
}

/** Returns undefined if the work fails, or outlasts this tick of the event loop. A body in memory ends before that. */
function withinTick<Result>(work: Promise<Result>): Promise<Result | undefined> {
  return new Promise((resolve) => {
    work.then(resolve, () => resolve(undefined));
    systemScheduler.afterTick(() => resolve(undefined));
  });
}

/** A global of Cloudflare Workers, which take Content-Length from such a stream. */
declare const FixedLengthStream: new (length: bigint) => TransformStream;

/** Creates the pipe for a body. In a Worker, the pipe keeps the body's length. */
function createPipe(body: ReadableStream): Pick<TransformStream, "readable" | "writable"> {
  // With room for two chunks, a body that is no stream ends at once, even if nobody reads it.
  const pipe = new TransformStream({}, undefined, { highWaterMark: 2 });
  const length = IS_WORKER ? findLengthInWorker(body) : undefined;
  if (length === undefined) return pipe;

  // A Worker cannot pipe one of its own transforms directly into another, so ours stays in between.
  const readable = pipe.readable.pipeThrough(new FixedLengthStream(length));
  return { readable, writable: pipe.writable };
}

/**
 * A Worker shows the length of a stream only under a symbol that is meant for `inspect`. The header Content-Length is
 * no substitute, because it stays if a handler has changed the body.
 */
function findLengthInWorker(body: ReadableStream): bigint | undefined {
  const symbols = Object.getOwnPropertySymbols(ReadableStream.prototype);
  const symbol = symbols.find(({ description }) => description === "length");
  if (symbol === undefined) return undefined;

  const length: unknown = Reflect.get(body, symbol);
  return typeof length === "bigint" ? length : undefined;
}
