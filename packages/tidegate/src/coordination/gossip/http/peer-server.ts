// The HTTP server on which a node receives the messages of its peers, with or without mutual TLS. Strangers can connect
// too, so the number of connections and the time for a request are limited. peer-listener.ts handles the requests.

import { createServer, type RequestListener, type Server } from "node:http";
import { createServer as createSecureServer, Server as SecureServer } from "node:https";
import type { AddressInfo } from "node:net";
import type { PeerAddress } from "../../../options/peer-address.ts";
import { invalid } from "../../../options/problem.ts";
import { asTrustAnchors } from "../../../options/trust-anchors.ts";
import { messageOf } from "../../../platform/message-of.ts";
import { PeerListener, type PeerListenerOptions } from "./peer-listener.ts";
import { lockPort } from "./port-lock.ts";
import { MAX_REQUEST_BYTES } from "./protocol.ts";

const MAX_CONNECTIONS = 4_096;

const ONE_PORT_EACH =
  "give each process its own port, even the workers of node:cluster or PM2, and list them all in members";

/** Durations are in milliseconds. */
const SERVER_SETTINGS = {
  // A request, or a TLS handshake, has five seconds to arrive.
  headersTimeout: 5_000,
  requestTimeout: 5_000,
  handshakeTimeout: 5_000,
  connectionsCheckingInterval: 1_000,
  // Longer than peers keep an idle connection, so that a server never closes one that is about to be used.
  keepAliveTimeout: 65_000,
  // Each connection buffers little that nobody has read yet.
  highWaterMark: 1_024,
};

/** The certificate of a node, its key, and the authority that signed the certificates of all nodes; PEM strings. */
export interface PeerTls {
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
  /** The name in the certificates of all nodes; default: the host of each address. */
  readonly name?: string;
}

export interface PeerServerOptions extends PeerListenerOptions {
  /** Port 0 is any free port. */
  readonly listen: PeerAddress;
  readonly tls: PeerTls | undefined;
}

export interface PeerServer {
  readonly port: number;
  /**
   * Replaces the certificates for new connections.
   * @throws TidegateError INVALID_OPTION, field "tls".
   */
  setTls(tls: PeerTls): void;
  /** Closes the port and all connections. */
  close(): void;
}

/**
 * Starts to listen.
 * @throws TidegateError INVALID_OPTION, field "listen" or "tls".
 */
export async function startPeerServer(options: PeerServerOptions): Promise<PeerServer> {
  const { listen, tls, connections } = options;
  const listener = new PeerListener(options);
  const server = createPeerServer(tls, (request, response) => listener.handle(request, response));

  if (connections === undefined) {
    server.maxConnections = MAX_CONNECTIONS;
  } else {
    connections.watch(server, MAX_REQUEST_BYTES);
  }
  await startListening(server, listen);

  const address = server.address() as AddressInfo;
  const unlock = await lockPort(address).catch((error) => {
    stopListening(server);
    throw toListenError(error);
  });

  return {
    port: address.port,
    setTls(renewed) {
      withTlsSettings(renewed, (settings) => {
        if (!(server instanceof SecureServer)) throw new Error("the transport has no TLS to renew");
        server.setSecureContext(settings);
      });
    },
    close() {
      stopListening(server);
      unlock();
    },
  };
}

function createPeerServer(tls: PeerTls | undefined, listener: RequestListener): Server {
  if (tls === undefined) return createServer({ ...SERVER_SETTINGS }, listener);

  return withTlsSettings(tls, (settings) => {
    return createSecureServer({ ...SERVER_SETTINGS, ...settings }, listener);
  });
}

function startListening(server: Server, address: PeerAddress): Promise<void> {
  return new Promise((resolve, reject) => {
    // This listener is never removed, because a later error without a listener would end the process.
    server.on("error", (error) => reject(toListenError(error)));

    // Without a host, Node listens on "::", or on 0.0.0.0 if the machine has no IPv6.
    const bindTo = address.host === "::" ? { port: address.port } : address;
    // By default, the workers of node:cluster share a port. They would all have one address, so none would send its
    // counts to the others, and each would allow the whole limit.
    server.listen({ ...bindTo, exclusive: true }, resolve);
  });
}

function stopListening(server: Server): void {
  server.close();
  server.closeAllConnections();
}

function toListenError(error: NodeJS.ErrnoException): Error {
  const expected = `a free address of this machine: ${error.message}`;
  const remedy = error.code === "EADDRINUSE" ? ONE_PORT_EACH : undefined;
  return invalid({ path: ["listen"], expected, remedy }, "INVALID_OPTION", error);
}

/** Passes the settings for mutual TLS to `use`. Only then does Node check them, so its errors count as the option's. */
function withTlsSettings<T>({ cert, key, ca }: PeerTls, use: (settings: PeerTls) => T): T {
  try {
    // Without `ca`, a certificate of any public authority would do.
    if (!ca?.includes("-----BEGIN")) throw new Error("there is no certificate in ca");

    const settings = {
      cert,
      key,
      ca: asTrustAnchors(ca),
      requestCert: true,
      rejectUnauthorized: true,
    };
    return use(settings);
  } catch (error) {
    // The message does not show the values: one is the private key.
    const expected = `cert, key and ca in PEM: ${messageOf(error)}`;
    throw invalid({ path: ["tls"], expected }, "INVALID_OPTION", error);
  }
}
