// The HTTP port without a network: node:http serves sockets in memory, over a fake limiter and manual timers. A test
// plays the client. It calls receive() with a request, awaits settle(), and reads the response from `output`.

import { Duplex } from "node:stream";
import type { Scope } from "tidegate-test-support/suite-scope";
import { hashToken } from "../../../src/access/token.ts";
import { createForwardAuthRoute } from "../../../src/frontends/forward-auth/forward-auth-route.ts";
import type { ForwardAuthEndpoint } from "../../../src/frontends/forward-auth/forward-auth-settings.ts";
import type { FrontendContext } from "../../../src/frontends/frontend.ts";
import { createServer } from "../../../src/frontends/http/http-server.ts";
import { createHttpRouter } from "../../../src/frontends/http/routes.ts";
import { createFrontendContext } from "../../frontend-support.ts";
import { createManualTimers } from "../../service-support.ts";

/** The server's end of a connection. */
export class MemorySocket extends Duplex {
  /** All bytes that the client has received, in latin1. */
  output = "";
  /** If false, the client has stopped reading, and no write finishes. */
  isReading = true;
  timeoutMs = 0;

  constructor() {
    super({ highWaterMark: 1_024 });
  }

  get bytesWritten(): number {
    return this.output.length;
  }

  /** Delivers bytes from the client, in latin1. */
  receive(text: string): void {
    if (!this.destroyed) this.push(Buffer.from(text, "latin1"));
  }

  /** node:http sets the idle timeout. No test waits for it. */
  setTimeout(ms: number): void {
    this.timeoutMs = ms;
  }

  /** node:http calls this after a response with "Connection: close". */
  destroySoon(): void {
    this.end(() => this.destroy());
  }

  /** There is nothing to fetch, because receive() pushes the input. */
  override _read(): void {}

  override _write(chunk: Buffer, _: string, done: () => void): void {
    if (!this.isReading) return;
    this.output += chunk.toString("latin1");
    done();
  }
}

const ENDPOINT = { policy: "api", cost: 1, trustedHops: 0, key: ["ip"] } as ForwardAuthEndpoint;

/** Creates the server. Anonymous callers may check, and the token "shop" may reset. connect() adds a client. */
export function openMemoryPort(context: Scope, overrides: Partial<FrontendContext> = {}) {
  const timers = createManualTimers();
  const { options } = createFrontendContext(context, { timers, ...overrides });

  const shop = { tokenHash: [hashToken("shop")], permissions: ["reset"] } as const;
  options.access.update({ access: { anonymous: { permissions: ["check"] }, callers: { shop } } });
  options.httpRoutes["/forward-auth/*"] = createForwardAuthRoute(options, () => ENDPOINT);

  const { server, drain } = createServer(options, createHttpRouter(options));
  // The server never listens, but node:http tracks connections only after this event.
  server.emit("listening");

  const connect = () => {
    const socket = new MemorySocket();
    server.emit("connection", socket);
    return socket;
  };
  return { ...options, timers, connect, drain };
}

/** Resolves when the server has done all that it can do without more input. */
export async function settle(): Promise<void> {
  for (let tick = 0; tick < 3; tick += 1) await new Promise(setImmediate);
}
