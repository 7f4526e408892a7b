// The standard Request and Response, for "tidegate/fetch", "tidegate/next" and "tidegate/hono".

import type { Decision } from "../../../decisions/decision.ts";
import { IS_NODE, IS_WORKER } from "../../../platform/node-module.ts";
import { systemScheduler, systemTimer } from "../../../runtime/system.ts";
import { forwardedKey } from "../client-key.ts";
import { ManualExchange, type RequestOutcome } from "../exchange.ts";
import { HEADER_OPTIONS } from "../options/options.ts";
import { denialAnswer } from "../response/denial-page.ts";
import { visitOf } from "../visit.ts";

/** How a request ended. */
export interface WebOutcome extends RequestOutcome {
  /** Status of the response; 500 if the handler threw, 499 if the client disconnected before there was one. */
  readonly status: number;
}

/** The status that nginx logs for a client that has disconnected. */
export const CLIENT_GONE = 499;

/** A body without a reader after this time was discarded, for example by an outer middleware. */
const UNREAD_MS = 1_000;

/** The copy of a body is read at once, so the original waits in memory for a slow client. */
const COPIED_BYTES = 4 * 2 ** 20;
/** A chunk counts at least this much, so that many small ones do not block the process. */
const MIN_CHUNK_BYTES = 1_024;

/** Time for a client of the service to release a permit or to refund, after the response. */
const LINGER_MS = 2_000;

/** The third argument of a handler in Cloudflare Workers. */
interface WorkerContext {
  waitUntil?(work: Promise<void>): void;
}

/** An exchange that ends with the last byte of the response, or when the request's signal aborts. */
export class WebExchange extends ManualExchange<WebOutcome> {
  readonly #request: Request;
  #status = CLIENT_GONE;
  readonly #context: () => unknown;

  /** @param context returns the WorkerContext, if there is one. */
  constructor(request: Request, context: () => unknown) {
    super();
    this.#request = request;
    this.#context = context;
  }

  override end(outcome: WebOutcome): void {
    if (this.isWatched)
      this.#waitUntil(() => new Promise((resolve) => systemTimer.after(LINGER_MS, resolve)));
    super.end(outcome);
  }

  /** Listens for a disconnect. Only on demand, because servers create the signal on first use. */
  listen(): this {
    const { signal } = this.#request;
    if (signal.aborted) this.#finish(false);
    else signal.addEventListener("abort", () => this.#finish(false), { once: true });
    return this;
  }

  /** Returns the response to send: the same one, unless a permit or a refund waits for its end. */
  until(response: Response): Response | Promise<Response> {
    if (!this.isWatched) return response;
    this.#status = response.status;
    // An upgrade cannot be copied. Node may cancel a body when its copy is collected.
    const hasBody = response.status >= 200 && this.#request.method !== "HEAD";
    const body = hasBody ? (IS_NODE ? response : response.clone()).body : null;
    if (body !== null) return IS_NODE ? this.#pipe(response) : this.#copyOrPipe(response, body);
    this.#finish(true);
    return response;
  }

  /** A piped body loses Content-Length, and in Bun its default type. So a short body is watched through a copy. */
  async #copyOrPipe(response: Response, body: ReadableStream): Promise<Response> {
    const copy = body.getReader();
    const ended = readToEnd(copy);
    // A Worker passes a compressed body on only if nobody reads the original.
    const isShort =
      IS_WORKER && Number(response.headers.get("content-length") ?? Number.NaN) <= COPIED_BYTES;
    if (isShort || (await withinTick(ended))) {
      const over = this.#finishAfter(ended);
      this.#waitUntil(() => over);
      return response;
    }
    copy.cancel().catch(() => {});
    return this.#pipe(response);
  }

  /** In Node, a body that is complete at once is no stream afterwards, so that it gets Content-Length. */
  async #pipe(response: Response): Promise<Response> {
    // Headers first: Bun derives Content-Type from the body only until `body` is read.
    const { status, statusText, headers, body } = response;
    const { readable, writable } = createPipe(body!);
    const sent = body!.pipeTo(writable).then(() => true);
    this.#finishAfter(sent);
    this.onceOver(systemTimer.after(UNREAD_MS, () => readable.locked || this.#finish(false)));
    const isWhole = IS_NODE && !headers.has("transfer-encoding") && (await withinTick(sent));
    const chunks: Uint8Array<ArrayBuffer>[] = [];
    if (isWhole) for await (const chunk of readable) chunks.push(chunk);
    const piped = isWhole ? new Blob(chunks) : readable;
    // As its own head, the response passes on `encodeBody`.
    return new Response(piped, IS_WORKER ? response : { status, statusText, headers });
  }

  #finishAfter(sent: Promise<unknown>): Promise<void> {
    return sent.then(
      () => this.#finish(true),
      () => this.#finish(false),
    );
  }

  /** Without this, a Worker cancels all calls of a request with its response. */
  #waitUntil(work: () => Promise<void>): void {
    (this.#context() as WorkerContext | undefined)?.waitUntil?.(work());
  }

  #finish(sent: boolean): void {
    this.end({ status: this.#status, sent });
  }
}

/** Returns false if the body is longer than a copy may be. */
async function readToEnd(reader: ReadableStreamDefaultReader<Uint8Array>): Promise<boolean> {
  for (let bytes = 0; ; ) {
    const { done, value } = await reader.read();
    if (done) return true;
    if (bytes > COPIED_BYTES) break;
    bytes += Math.max(value.byteLength || 0, MIN_CHUNK_BYTES);
  }
  reader.cancel().catch(() => {});
  return false;
}

/** Returns undefined if the work fails, or outlasts this tick of the event loop. A body in memory ends before. */
function withinTick<Result>(work: Promise<Result>): Promise<Result | undefined> {
  return new Promise((resolve) => {
    work.then(resolve, () => resolve(undefined));
    systemScheduler.afterTick(() => resolve(undefined));
  });
}

declare const FixedLengthStream: new (length: bigint) => TransformStream;

/**
 * Creates a pipe with the length of a body. A Worker takes Content-Length from the stream, and shows that length only
 * under a symbol for `inspect`. The header is no substitute: it stays if a handler has changed the body.
 */
function createPipe(body: ReadableStream): Pick<TransformStream, "readable" | "writable"> {
  // With room for two chunks, a body that is no stream ends at once, even if nobody reads it.
  const pipe = new TransformStream({}, undefined, { highWaterMark: 2 });
  const symbols = IS_WORKER ? Object.getOwnPropertySymbols(ReadableStream.prototype) : [];
  const symbol = symbols.find(({ description }) => description === "length");
  const length: unknown = symbol && Reflect.get(body, symbol);
  if (typeof length !== "bigint") return pipe;
  // A Worker cannot pipe one of its own transforms directly into another.
  const readable = pipe.readable.pipeThrough(new FixedLengthStream(length));
  return { readable, writable: pipe.writable };
}

/** The part of a `Framework` that these entry points share. */
export const WEB = {
  options: [...HEADER_OPTIONS, "trustProxy", "ip"],
  exchange: (_request: unknown, exchange: WebExchange) => exchange.listen(),
};

/** See `Framework.fingerprint`. A request from the network has a Host header. */
export function fingerprintOf({ method, url, headers }: Request): string | undefined {
  return headers.has("host") ? [method, url, ...headers].join("\n") : undefined;
}

/** The second argument of a handler in @hono/node-server, Deno and Bun. */
interface Server {
  readonly incoming?: { readonly socket?: { readonly remoteAddress?: string } };
  readonly remoteAddr?: { readonly hostname?: string };
  requestIP?(request: Request): { readonly address: string } | null;
}

/** The client of a request. */
export interface WebClient {
  readonly request: Request;
  /** The second argument of the handler. */
  readonly server: unknown;
  /** Calls the option `ip`, if it is set. */
  readonly ip: (() => unknown) | undefined;
}

/** Returns the key for a client. `visitor` is the object that the guard receives. */
export function webKey(visitor: object, { request, server, ip }: WebClient): string {
  const forwardedFor = request.headers.get("x-forwarded-for");
  // Only on Cloudflare: anywhere else, clients could set that header themselves.
  if (ip !== undefined || IS_WORKER) {
    const peer = ip === undefined ? request.headers.get("cf-connecting-ip") : ip();
    // A platform's proxy always sends X-Forwarded-For, which deserves no warning. But if the header lacks the address
    // from `ip`, that address is probably a proxy's, as with getClientAddress() of SvelteKit behind nginx.
    const isClientKnown = ip === undefined || forwardedFor?.includes(String(peer));
    const usesHeader = visitOf(visitor)?.settings.trustProxy || !isClientKnown;
    return forwardedKey(visitor, peer, usesHeader ? forwardedFor : undefined);
  }
  const known = server as Server | undefined;
  const peer =
    known?.incoming?.socket?.remoteAddress ??
    known?.remoteAddr?.hostname ??
    known?.requestIP?.(request)?.address;
  const hidesPeer = !(known?.incoming ?? known?.remoteAddr ?? known?.requestIP);
  return forwardedKey(visitor, peer, forwardedFor, hidesPeer);
}

/** Creates the default answer to a denied request. */
export function denialResponse(request: Request, decision: Decision): Response {
  const { status, headers, body } = denialAnswer(decision, request.headers.get("accept"));
  return new Response(body, { status, headers: { ...headers } });
}

/** Sets header fields. Copies a response whose headers are immutable, as those of fetch() and redirect() are. */
export function withHeaders(response: Response, headers: Record<string, string>): Response {
  const set = (target: Response) => {
    for (const name in headers) target.headers.set(name, headers[name]!);
    return target;
  };
  try {
    return set(response);
  } catch {
    // An upgrade to WebSocket and Response.error() cannot be copied.
    return response.status < 200 ? response : set(new Response(response.body, response));
  }
}
