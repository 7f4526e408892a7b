// Handles the HTTP requests of peers: gossip messages, and requests of the application. protocol.ts has the paths and
// statuses. Strangers can connect too, so the size of each body and the memory of all unfinished ones are limited.

import type { IncomingMessage, Server, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import {
  addressOfNode,
  GOSSIP_PATH,
  MAX_REQUEST_BYTES,
  NODE_HEADER,
  REQUEST_PATH,
  STATUS,
} from "./protocol.ts";

/** The maximum total size of partly received bodies. */
const MAX_UNFINISHED_BYTES = 64 * 1_024 * 1_024;

/** The memory of a Buffer besides its content. Without it, a body sent byte by byte would seem small. */
const CHUNK_OVERHEAD_BYTES = 512;

/** Answers a request of the application on another node. If the promise rejects, the request fails. */
export type RequestHandler = (request: Uint8Array) => Promise<Uint8Array>;

/** Why a request was rejected before gossip read its message. */
export type RejectionReason = "malformed" | "too-large" | "unlisted";

/** Receives the gossip messages. */
export interface Receiver {
  readonly maxBytes: number;
  /** Returns false if it rejects the message. */
  receive(message: Uint8Array): unknown;
}

/** An external limiter of connections and their memory, which replaces the server's own limits. */
export interface PeerConnections {
  /** Receives the server before it listens, and the size of the largest request. */
  watch(server: Server, maxRequestBytes: number): void;
  /** Called for each message that was accepted: the client of this socket is a peer. */
  trust(socket: Socket): void;
}

export interface PeerListenerOptions {
  readonly connections: PeerConnections | undefined;
  /** Returns undefined while the node starts or stops. */
  readonly receiver: () => Receiver | undefined;
  readonly handler: () => RequestHandler | undefined;
  /** Returns the name of this process, which each response carries in NODE_HEADER. */
  readonly name: () => string;
  /** Whether the process with this name belongs to the cluster. */
  readonly allows: (name: string) => boolean;
  /** Called for each request that is rejected. `bytes` is 0 if its size is not known. */
  readonly rejected: (reason: RejectionReason, bytes: number, peer?: string) => void;
}

export class PeerListener {
  readonly #options: PeerListenerOptions;
  #unfinishedBytes = 0;

  constructor(options: PeerListenerOptions) {
    this.#options = options;
  }

  async handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { name, allows, rejected } = this.#options;
    const { method, url, headers, socket } = request;
    if (socket.destroyed) return;
    response.setHeader(NODE_HEADER, name());

    // Any program can write the header, or leave it out. It keeps clusters apart; a secret or TLS stops attackers.
    const sender = headers[NODE_HEADER] as string | undefined;
    if (sender !== undefined && !allows(sender)) {
      rejected("unlisted", 0, addressOfNode(sender));
      respond(response, STATUS.unlisted, "this node is not in the peer's member list");
      return;
    }

    const length = Number(headers["content-length"]);
    const isPostWithLength = method === "POST" && !Number.isNaN(length);
    if (isPostWithLength && url === GOSSIP_PATH) {
      await this.#handleGossip(request, response, length);
    } else if (isPostWithLength && url === REQUEST_PATH && length <= MAX_REQUEST_BYTES) {
      await this.#handleApplicationRequest(request, response);
    } else {
      rejected("malformed", 0);
      respond(response, STATUS.malformed, `only POST ${GOSSIP_PATH} with a length`);
    }
  }

  async #handleGossip(
    request: IncomingMessage,
    response: ServerResponse,
    length: number,
  ): Promise<void> {
    const { rejected, connections } = this.#options;
    // Node may detach the socket from the request once its body is read.
    const { socket } = request;

    const receiver = this.#options.receiver();
    if (receiver === undefined) {
      respond(response, STATUS.unavailable, "the node is starting or stopping");
      return;
    }
    if (length > receiver.maxBytes) {
      rejected("too-large", length);
      respond(response, STATUS.tooLarge, `at most ${receiver.maxBytes} bytes`);
      return;
    }

    const message = await this.#readBody(request);
    if (message === undefined) return;

    const isAccepted = receiver.receive(message) !== false;
    if (isAccepted) {
      connections?.trust(socket);
      respond(response, STATUS.received, "received");
    } else {
      const reason = "the peer rejects the messages of this node: does it have the same secret?";
      respond(response, STATUS.rejected, reason);
    }
  }

  async #handleApplicationRequest(
    request: IncomingMessage,
    response: ServerResponse,
  ): Promise<void> {
    const { socket } = request;
    const body = await this.#readBody(request);

    // The answer stays undefined if the body was lost, no handler is set yet, or the handler fails.
    let answer: Uint8Array | undefined;
    if (body !== undefined) {
      const handler = this.#options.handler();
      answer = await handler?.(body).catch(() => undefined);
    }

    if (answer === undefined) {
      respond(response, STATUS.unavailable, "the node is starting, or rejects the request");
    } else {
      this.#options.connections?.trust(socket);
      response.end(answer);
    }
  }

  /** Returns undefined if the connection broke, or if too much memory is held by unfinished bodies. */
  async #readBody(request: IncomingMessage): Promise<Buffer | undefined> {
    const { connections, rejected } = this.#options;
    const hasExternalLimit = connections !== undefined;
    const chunks: Buffer[] = [];
    let bytes = 0;

    try {
      for await (const chunk of request as AsyncIterable<Buffer>) {
        chunks.push(chunk);
        bytes += chunk.length;
        this.#unfinishedBytes += chunk.length + CHUNK_OVERHEAD_BYTES;

        if (this.#unfinishedBytes > MAX_UNFINISHED_BYTES && !hasExternalLimit) {
          rejected("too-large", bytes);
          return undefined;
        }
      }
      return Buffer.concat(chunks);
    } catch {
      return undefined;
    } finally {
      this.#unfinishedBytes -= bytes + chunks.length * CHUNK_OVERHEAD_BYTES;
    }
  }
}

/** The reason goes into the status line, from which the sender copies it to its log. */
function respond(response: ServerResponse, status: number, reason: string): void {
  response.writeHead(status, reason).end();
}
