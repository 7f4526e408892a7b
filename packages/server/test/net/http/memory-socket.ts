// The HTTP port without a network: sockets in memory, over a fake limiter, with or without the fast path.

import type { IncomingMessage } from "node:http";
import { Duplex } from "node:stream";
import type { TestContext } from "node:test";
import type { CheckRequest, Limiter } from "tidegate";
import { hashToken } from "../../../src/access/token.ts";
import { createForwardAuthRoute } from "../../../src/frontends/forward-auth/forward-auth-route.ts";
import type { ForwardAuthEndpoint } from "../../../src/frontends/forward-auth/forward-auth-settings.ts";
import type { FrontendContext } from "../../../src/frontends/frontend.ts";
import { createServer } from "../../../src/frontends/http/http-server.ts";
import { createHttpRouter } from "../../../src/frontends/http/routes.ts";
import type { PlainRequest } from "../../../src/net/http/plain-request.ts";
import type { Router } from "../../../src/net/http/router.ts";
import { createFakeLimiter, createFrontendContext } from "../../frontend-support.ts";
import { createManualTimers, decisionWith } from "../../service-support.ts";

/** A request as a route got it. */
type SeenRequest = Pick<IncomingMessage, "method" | "url" | "headers"> & { body: string };

/** The server's end of a connection. */
export class MemorySocket extends Duplex {
  /** All bytes that the client has received, in latin1. */
  output = "";
  readonly seen: SeenRequest[] = [];
  /** The number of requests that the fast path answered. */
  onFastPath = 0;
  isReading = true;

  constructor() {
    super({ highWaterMark: 1_024 });
  }

  get bytesWritten(): number {
    return this.output.length;
  }

  receive(text: string): void {
    if (!this.destroyed) this.push(Buffer.from(text, "latin1"));
  }

  /** node:http calls it. No test waits for its timeouts. */
  readonly setTimeout = () => this;

  destroySoon(): void {
    this.end(() => this.destroy());
  }

  override _read(): void {}

  override _write(chunk: Buffer, _: string, done: () => void): void {
    if (!this.isReading) return;
    this.output += chunk.toString("latin1");
    done();
  }
}

const ENDPOINT = { policy: "api", cost: 1, trustedHops: 0 };
const ENDPOINTS = new Map([
  ["web", { ...ENDPOINT, key: ["ip"] }],
  ["keyed", { ...ENDPOINT, key: ["header:x-api-key", "method", "path"], deniedStatus: 499 }],
]) as Map<string, ForwardAuthEndpoint>;

/** The decision depends on the key alone. Keys of even length need a promise, as with a shared store. */
function createLimiter(): Limiter {
  const decide = ({ key = "" }: Partial<CheckRequest>) => {
    const allowed = key.length % 3 > 0;
    return decisionWith({ key, allowed, retryAfterMs: allowed ? 0 : 1_000 });
  };
  return {
    ...createFakeLimiter(),
    check: async (request) => decide(request as CheckRequest),
    checkNow(request) {
      const { key = "" } = request as Partial<CheckRequest>;
      return key.length % 2 === 1 ? decide({ key }) : undefined;
    },
  };
}

/** Anonymous callers may check. The token "shop" may also reset. */
export function openMemoryPort(
  context: TestContext,
  hasFastPath: boolean,
  overrides: Partial<FrontendContext> = {},
) {
  const timers = createManualTimers();
  const { options, unexpected } = createFrontendContext(context, {
    timers,
    limiter: createLimiter(),
    ...overrides,
  });
  const shop = { tokenHash: [hashToken("shop")], permissions: ["reset"] } as const;
  options.access.update({ access: { anonymous: { permissions: ["check"] }, callers: { shop } } });
  options.httpRoutes["/forward-auth/*"] = createForwardAuthRoute(options, (name) =>
    ENDPOINTS.get(name),
  );
  const { listener, answer } = recording(createHttpRouter(options));
  const { server, drain } = createServer(
    options,
    hasFastPath ? { listener, answer } : { listener },
  );
  const connect = () => {
    const socket = new MemorySocket();
    server.emit("connection", socket);
    return socket;
  };
  return { ...options, timers, unexpected, connect, drain };
}

function recording({ listener, answer }: Router): Router {
  const record = (
    { socket, method, url, headers }: PlainRequest | IncomingMessage,
    body: string,
  ) => {
    const seen = { method, url, headers, body };
    (socket as Duplex as MemorySocket).seen.push(seen);
    return seen;
  };
  return {
    listener(request, response) {
      const seen = record(request, "");
      request.on("data", (chunk: Buffer) => (seen.body += chunk.toString("latin1")));
      listener(request, response);
    },
    answer(request) {
      const answered = answer(request);
      if (answered === undefined) return undefined;
      record(request, request.body.toString("latin1"));
      (request.socket as Duplex as MemorySocket).onFastPath += 1;
      return answered;
    },
  };
}

/** Resolves when the server has done all that it can do without more input. */
export async function settle(): Promise<void> {
  for (let tick = 0; tick < 3; tick += 1) await new Promise(setImmediate);
}
