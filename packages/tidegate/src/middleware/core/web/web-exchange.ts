// The "exchange" of a standard Request and its Response: it reports when the response has been sent or the client has
// left, so that the request can leave a queue, release its concurrency permit or be refunded.

import { IS_WORKER } from "../../../platform/node-module.ts";
import { systemTimer } from "../../../runtime/system.ts";
import { ManualExchange, type RequestOutcome } from "../exchange.ts";
import { watchExchange } from "../node-exchange.ts";
import { type Delivery, watchBody } from "./watch-body.ts";

/** How a request ended. */
export interface WebOutcome extends RequestOutcome {
  /** Status of the response; 500 if the handler threw, 499 if the client disconnected before there was one. */
  readonly status: number;
}

/** The status that nginx logs for a client that has disconnected. */
export const CLIENT_GONE = 499;

/** How long a Cloudflare Worker stays alive after the response, to send the release of a permit or a refund. */
const LINGER_MS = 2_000;

/** The third argument of a handler in Cloudflare Workers. */
interface WorkerContext {
  waitUntil?(work: Promise<void>): void;
}

/** @hono/node-server passes the objects of Node's server after the request. */
interface NodeBindings {
  readonly incoming: Parameters<typeof watchExchange>[0];
  readonly outgoing: Parameters<typeof watchExchange>[1];
}

/** What the runtime passes to a handler besides the request. */
interface Runtime {
  readonly server: unknown;
  /** Returns the WorkerContext, if there is one. */
  readonly findContext: () => unknown;
}

/** One request with its response. It ends with the last byte of the body, or when the client disconnects. */
export class WebExchange extends ManualExchange<WebOutcome> implements Delivery {
  readonly #request: Request;
  readonly #runtime: Runtime;
  /** Set if Node's own response reports the end. Watching the body instead would cost ten plain checks. */
  #nodeResponse: NodeBindings["outgoing"] | undefined;
  /** The status to report. It stays CLIENT_GONE until there is a response. */
  #status = CLIENT_GONE;

  constructor(request: Request, runtime: Runtime) {
    super();
    this.#request = request;
    this.#runtime = runtime;
  }

  /** Call it only on demand, because servers create the signal of a request on first use. */
  listenForDisconnect(): this {
    const bindings = findNodeBindings(this.#request, this.#runtime.server);
    if (bindings !== undefined) {
      const inNode = watchExchange(bindings.incoming, bindings.outgoing);
      inNode.onceOver(() => {
        // A handler may have written to Node's response itself. Its status comes only with endAfter().
        const hasResponse = this.#status !== CLIENT_GONE;
        if (hasResponse || inNode.abandoned()) this.finish({ sent: !inNode.abandoned() });
      });
      this.#nodeResponse = bindings.outgoing;
      return this;
    }

    const { signal } = this.#request;
    if (signal.aborted) {
      this.finish({ sent: false });
    } else {
      signal.addEventListener("abort", () => this.finish({ sent: false }), { once: true });
    }
    return this;
  }

  /** Cloudflare cancels the handler of a client that has left, so its permit must not wait for it. */
  startHandler(): void {
    if (!IS_WORKER) this.handler.start();
  }

  /** Ends the exchange once `response` has been sent. Returns the response to send, which may be a replacement. */
  endAfter(response: Response): Response | Promise<Response> {
    if (!this.isWatched) return response;
    this.#status = response.status;
    if (this.#nodeResponse !== undefined) {
      if (this.#nodeResponse.writableFinished) this.finish({ sent: true });
      return response;
    }

    // The response to HEAD sends no body, and an upgrade to WebSocket cannot be cloned.
    const sendsBody = response.status >= 200 && this.#request.method !== "HEAD";
    if (sendsBody) return watchBody(response, this);

    this.finish({ sent: true });
    return response;
  }

  override end(outcome: WebOutcome): void {
    if (this.isWatched) {
      this.keepWorkerAlive(() => new Promise((resolve) => systemTimer.after(LINGER_MS, resolve)));
    }
    super.end(outcome);
  }

  /** Ends the exchange with the status of its response. */
  finish({ sent }: RequestOutcome): void {
    this.end({ status: this.#status, sent });
  }

  /** Once it has responded, a Worker cancels all pending work unless told to wait. Elsewhere, this does nothing. */
  keepWorkerAlive(start: () => Promise<void>): void {
    if (this.#nodeResponse !== undefined) return;

    const context = this.#runtime.findContext() as WorkerContext | undefined;
    context?.waitUntil?.(start());
  }
}

/** An application may pass the bindings on to a request of its own, whose response is not that of Node. */
function findNodeBindings(request: Request, server: unknown): NodeBindings | undefined {
  const { incoming, outgoing } = (server ?? {}) as Partial<NodeBindings>;
  if (incoming === undefined || typeof outgoing?.once !== "function") return undefined;
  // After an upgrade, Node's response never ends.
  if (incoming.headers.upgrade !== undefined) return undefined;

  // The server's own Request refers to Node's, under a symbol that it does not export.
  const fields = Object.getOwnPropertySymbols(request).map((symbol) =>
    Reflect.get(request, symbol),
  );
  return fields.includes(incoming) ? { incoming, outgoing } : undefined;
}
