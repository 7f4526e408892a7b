// Creates an HTTP server, with or without TLS.

import { createServer, type RequestListener, type Server, type ServerOptions } from "node:http";
import { createServer as createSecureServer } from "node:https";
import type { Socket } from "node:net";
import { ARRIVAL_MS } from "../connection-limits.ts";
import type { Secure } from "./certificates.ts";

export function createWebServer(
  secure: Secure | undefined,
  settings: ServerOptions,
  listener: RequestListener,
): Server {
  if (secure === undefined) return createServer(settings, listener);
  const server = secure((tls) => {
    return createSecureServer({ ...settings, ...tls, handshakeTimeout: ARRIVAL_MS }, listener);
  });
  // Before "clientError": its listener cannot send a response without a handshake.
  server.prependListener("tlsClientError", (_, socket) => socket.destroy());
  // node:https does not close connections during their handshake, so a silent client would delay the stop.
  const handshakes = new Map<string, Socket>();
  server.on("connection", (socket: Socket) => {
    const name = nameOf(socket);
    handshakes.set(name, socket);
    socket.on("close", () => handshakes.delete(name));
  });
  server.on("secureConnection", (socket) => handshakes.delete(nameOf(socket)));
  const close = server.close.bind(server);
  server.close = (closed) => {
    for (const socket of handshakes.values()) socket.destroy();
    return close(closed);
  };
  return server;
}

function nameOf({ localAddress, remoteAddress, remotePort }: Socket): string {
  return `${localAddress} ${remoteAddress} ${remotePort}`;
}
