// Receives messages: one HTTP request each. Strangers can connect, so time, size and connections are limited.

import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { createServer as createSecureServer, Server as SecureServer } from "node:https";
import type { AddressInfo, Socket } from "node:net";
import type { PeerAddress } from "../../../options/peer-address.ts";
import { invalid } from "../../../options/problem.ts";
import { asTrustAnchors } from "../../../options/trust-anchors.ts";
import { messageOf } from "../../../platform/message-of.ts";

/** The paths of gossip, and of the application's own requests. */
export const PATH = "/gossip";
export const REQUEST_PATH = "/request";
/** The header of each request and response that names its sender: its address, a space, and an id of its start. */
export const NODE_HEADER = "tidegate-node";
/** The HTTP status for a sender that is not a member. */
export const UNLISTED = 403;
/** Size of the largest request of the application, and of the largest response. */
export const MAX_REQUEST_BYTES = 16_777_216;

/** Answers a request of the application on another node. If the promise rejects, the request fails. */
export type RequestHandler = (request: Uint8Array) => Promise<Uint8Array>;

const INVALID = "the peer rejects the messages of this node: does it have the same secret?";
const MAX_CONNECTIONS = 4_096;
/** The maximum total size of partly received messages. */
const MAX_UNFINISHED_BYTES = 67_108_864;
/** Memory of a Buffer besides its content. */
const PIECE_BYTES = 512;
/** Longer than peers keep an idle connection, so that a server never closes one that is about to be used. */
const KEEP_ALIVE_MS = 65_000;
/** A request, or a TLS handshake, has five seconds to arrive. */
const ARRIVAL = {
  headersTimeout: 5_000,
  requestTimeout: 5_000,
  handshakeTimeout: 5_000,
  connectionsCheckingInterval: 1_000,
};

/** The certificate of a node, its key, and the authority that signed the certificates of all nodes; PEM strings. */
export interface PeerTls {
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
  /** The name in the certificates of all nodes; default: the host of each address. */
  readonly name?: string;
}

/** Why a request was rejected before gossip read its message. */
export type RejectionReason = "malformed" | "too-large" | "unlisted";

/** Receives the messages of a server. */
export interface Receiver {
  readonly maxBytes: number;
  /** Returns false if it rejects the message. */
  receive(message: Uint8Array): unknown;
}

/** An external connection limiter, which replaces the server's own limit. */
export interface PeerConnections {
  /** Receives the server before it listens, and the size of the largest request. */
  watch(server: Server, maxRequestBytes: number): void;
  /** Called for each message that was accepted: the client of this socket is a peer. */
  trust(socket: Socket): void;
}

export interface PeerServerOptions {
  /** Port 0 is any free port. */
  readonly listen: PeerAddress;
  readonly tls: PeerTls | undefined;
  readonly connections: PeerConnections | undefined;
  /** Returns undefined while the node starts or stops. */
  readonly receiver: () => Receiver | undefined;
  readonly handler: () => RequestHandler | undefined;
  /** Returns this node's value of NODE_HEADER. */
  readonly name: () => string;
  /** Whether the node with this value of NODE_HEADER belongs to the cluster. */
  readonly allows: (name: string) => boolean;
  /** Called for each request that is rejected. `bytes` is 0 if its size is not known. */
  readonly rejected: (reason: RejectionReason, bytes: number, peer?: string) => void;
}

/**
 * Starts to listen.
 * @throws TidegateError INVALID_OPTION, field "listen" or "tls".
 */
export async function startPeerServer(options: PeerServerOptions) {
  const { listen, connections } = options;
  const server = openServer(options);
  if (connections === undefined) server.maxConnections = MAX_CONNECTIONS;
  else connections.watch(server, MAX_REQUEST_BYTES);
  await new Promise<void>((resolve, reject) => {
    // This listener is never removed, because a later error without a listener would end the process.
    server.on("error", (error) => {
      const expected = `a free address of this machine: ${error.message}`;
      reject(invalid({ path: ["listen"], expected }, "INVALID_OPTION", error));
    });
    // Without a host, Node listens on "::", or on 0.0.0.0 if the machine has no IPv6.
    server.listen(listen.host === "::" ? { port: listen.port } : { ...listen }, resolve);
  });
  return {
    port: (server.address() as AddressInfo).port,
    /** @throws TidegateError INVALID_OPTION, field "tls". */
    setTls(tls: PeerTls) {
      useTls(tls, (identity) => {
        if (!(server instanceof SecureServer)) throw new Error("the transport has no TLS to renew");
        server.setSecureContext(identity);
      });
    },
    /** Closes the port and all connections. */
    close() {
      server.close();
      server.closeAllConnections();
    },
  };
}

function openServer(options: PeerServerOptions): Server {
  const { tls } = options;
  const settings = { ...ARRIVAL, keepAliveTimeout: KEEP_ALIVE_MS, highWaterMark: 1_024 };
  const listener = createListener(options);
  if (tls === undefined) return createServer(settings, listener);
  return useTls(tls, (identity) => createSecureServer({ ...settings, ...identity }, listener));
}

function useTls<T>({ cert, key, ca }: PeerTls, use: (identity: PeerTls) => T): T {
  try {
    // Without `ca`, a certificate of any public authority would do.
    if (!ca?.includes("-----BEGIN")) throw new Error("there is no certificate in ca");
    const identity = {
      cert,
      key,
      ca: asTrustAnchors(ca),
      requestCert: true,
      rejectUnauthorized: true,
    };
    return use(identity);
  } catch (error) {
    // The message does not show the values: one is the private key.
    const expected = `cert, key and ca in PEM: ${messageOf(error)}`;
    throw invalid({ path: ["tls"], expected }, "INVALID_OPTION", error);
  }
}

/** Returns the address in a value of NODE_HEADER, short enough for a line of the log. */
export function addressOf(name: string): string {
  return name.slice(0, 300).split(" ")[0]!;
}

function createListener(options: PeerServerOptions) {
  const { receiver, handler, rejected, connections, name, allows } = options;
  let unfinishedBytes = 0;
  /** Returns undefined if the message did not arrive as a whole. */
  const read = async (request: IncomingMessage): Promise<Buffer | undefined> => {
    const chunks: Buffer[] = [];
    let bytes = 0;
    try {
      for await (const chunk of request as AsyncIterable<Buffer>) {
        chunks.push(chunk);
        bytes += chunk.length;
        unfinishedBytes += chunk.length + PIECE_BYTES;
        if (unfinishedBytes <= MAX_UNFINISHED_BYTES || connections !== undefined) continue;
        rejected("too-large", bytes);
        return undefined;
      }
      return Buffer.concat(chunks);
    } catch {
      return undefined;
    } finally {
      unfinishedBytes -= bytes + chunks.length * PIECE_BYTES;
    }
  };
  return async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const answer = (status: number, reason: string) => response.writeHead(status, reason).end();
    const { method, url, headers, socket } = request;
    if (socket.destroyed) return;
    const bytes = Number(headers["content-length"]);
    const target = receiver();
    const sender = headers[NODE_HEADER] as string | undefined;
    response.setHeader(NODE_HEADER, name());
    // Any program can write the header, or leave it out. It keeps clusters apart; a secret or TLS stops attackers.
    if (sender !== undefined && !allows(sender)) {
      rejected("unlisted", 0, addressOf(sender));
      answer(UNLISTED, "this node is not in the peer's member list");
    } else if (method === "POST" && url === REQUEST_PATH && bytes <= MAX_REQUEST_BYTES) {
      const body = await read(request);
      const result = body && (await handler()?.(body).catch(() => undefined));
      if (result === undefined) answer(503, "the node is starting, or rejects the request");
      else {
        connections?.trust(socket);
        response.end(result);
      }
    } else if (method !== "POST" || url !== PATH || Number.isNaN(bytes)) {
      rejected("malformed", 0);
      answer(400, `only POST ${PATH} with a length`);
    } else if (target === undefined) {
      answer(503, "the node is starting or stopping");
    } else if (bytes > target.maxBytes) {
      rejected("too-large", bytes);
      answer(413, `at most ${target.maxBytes} bytes`);
    } else {
      const message = await read(request);
      if (message === undefined) return;
      if (target.receive(message) === false) return void answer(422, INVALID);
      connections?.trust(socket);
      answer(204, "received");
    }
  };
}
