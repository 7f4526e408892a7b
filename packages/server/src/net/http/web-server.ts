// Creates an HTTP server, with or without TLS, under the budget of connections.

import type { RequestListener, ServerOptions } from "node:http";
import { createServer as createSecureServer } from "node:https";
import { ARRIVAL_MS, HIGH_WATER_MARK } from "../connection.ts";
import type { Listening } from "../tcp-server.ts";
import { http, watchHttp } from "./http-connection.ts";

/**
 * Forward auth gets the cookies of the proxy's client. By default, nginx accepts 32 KiB of headers, and Envoy 60 KiB.
 */
export const MAX_HEADER_BYTES = 65_536;

const LIMITS = {
  headersTimeout: ARRIVAL_MS,
  requestTimeout: ARRIVAL_MS,
  // A late request is found within a second more.
  connectionsCheckingInterval: 1_000,
  maxHeaderSize: MAX_HEADER_BYTES,
  highWaterMark: HIGH_WATER_MARK,
};

export function createWebServer(
  { secure, budget, access }: Listening,
  listener: RequestListener,
  serverOptions: ServerOptions = {},
) {
  const settings = { ...LIMITS, ...serverOptions };
  const server =
    secure === undefined
      ? http.createServer(settings)
      : secure((tls) => createSecureServer({ ...settings, ...tls, handshakeTimeout: ARRIVAL_MS }));
  server.on("request", (request, response) => {
    if (!request.socket.destroyed) listener(request, response);
  });
  const connections = watchHttp(server, budget, access);
  return Object.assign(server, {
    /** Spares connections whose whole request has arrived and waits for its response. */
    closeUnlessAnswering() {
      for (const [socket, { isAnswering }] of connections) if (!isAnswering) socket.destroy();
    },
  });
}
