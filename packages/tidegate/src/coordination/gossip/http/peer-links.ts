// The sending side of the HTTP transport: a link to each peer, over one pool of connections. A link queues gossip
// messages and backs off after failures. Requests of the application use the same pool, but bypass the links.

import { Agent, type ClientRequest, type IncomingMessage, request } from "node:http";
import { request as requestSecurely, Agent as SecureAgent } from "node:https";
import { optionError } from "../../../options/options.ts";
import { type PeerAddress, parsePeerAddress } from "../../../options/peer-address.ts";
import type { FieldName } from "../../../options/problem.ts";
import { setNewest } from "../../../platform/collections.ts";
import { type Timer, waitAtMost } from "../../../ports/timer.ts";
import { type LossReason, PeerLink, TIMEOUT_MS } from "./peer-link.ts";
import type { PeerTls } from "./peer-server.ts";
import { GOSSIP_PATH, MAX_REQUEST_BYTES, NODE_HEADER, REQUEST_PATH, STATUS } from "./protocol.ts";

/** Beyond this number, the link that was used least recently is dropped. */
const MAX_LINKS = 2_048;

/** How long a connection without requests stays open. */
const IDLE_MS = 60_000;

/** How long close() waits for messages in flight. */
const FLUSH_MS = 800;

export interface PeerLinksOptions {
  readonly tls: PeerTls | undefined;
  readonly timer: Timer;
  /** Called for each message that is dropped. */
  readonly lost: (reason: LossReason, address: string) => void;
  /** Returns the name of this process, which each request carries in NODE_HEADER. */
  readonly name: () => string;
}

export class PeerLinks {
  readonly #options: PeerLinksOptions;
  readonly #agent: Agent;
  /** By address, the most recently used last. */
  readonly #links = new Map<string, PeerLink>();
  #isClosed = false;

  constructor(options: PeerLinksOptions) {
    this.#options = options;
    this.#agent = createAgent(options.tls);
  }

  /** Sends a gossip message, or reports it as lost. */
  send(address: string, message: Uint8Array): void {
    const link = this.#isClosed ? undefined : (this.find(address) ?? this.#createLink(address));
    if (link === undefined) {
      this.#options.lost("unreachable", address);
      return;
    }

    setNewest(this.#links, address, link, MAX_LINKS);
    link.send(message);
  }

  /** Sends a request of the application, and returns the body of the response. */
  async request(address: string, body: Uint8Array): Promise<Uint8Array> {
    const target = validateAddress("address", address);
    if (this.#isClosed) throw new Error("the transport is closed");

    const sent = this.#postWithTimeout(target, body);
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      sent.on("response", resolve).on("error", reject);
    });

    if (!isUsableAnswer(response)) {
      sent.destroy();
      throw new Error(`the peer rejected the request with HTTP status ${response.statusCode}`);
    }
    return Buffer.concat(await response.toArray());
  }

  /** Returns the link to a peer; undefined if nothing was sent to it yet. */
  find(address: string): PeerLink | undefined {
    return this.#links.get(address);
  }

  /** Whether the process with this name has responded on one of the links. */
  hasHeardFrom(name: string): boolean {
    return [...this.#links.values()].some((link) => link.health.name === name);
  }

  /** Replaces the certificates. The agent reuses no connection with the old ones, so those fall idle and close. */
  setTls({ cert, key, ca }: PeerTls): void {
    Object.assign((this.#agent as SecureAgent).options, { cert, key, ca });
  }

  /** Gives the queued messages a moment to leave, and then ends all connections. */
  async close(): Promise<void> {
    this.#isClosed = true;
    const links = [...this.#links.values()];
    const allIdle = Promise.all(links.map((link) => link.idle()));
    await waitAtMost(FLUSH_MS, this.#options.timer, allIdle);

    for (const link of links) {
      link.close();
    }
    // This ends the requests that are still in flight.
    this.#agent.destroy();
    await allIdle;
  }

  /** The address may come from a message. Returns undefined if it is invalid. */
  #createLink(address: string): PeerLink | undefined {
    const target = parsePeerAddress(address);
    if (target === undefined) return undefined;

    const { timer, lost } = this.#options;
    return new PeerLink({
      timer,
      post: () => this.#post(target, GOSSIP_PATH),
      lost: (reason) => lost(reason, address),
    });
  }

  /** Sends a request of the application. It fails with an "error" event if it has not ended after TIMEOUT_MS. */
  #postWithTimeout(target: PeerAddress, body: Uint8Array): ClientRequest {
    const sent = this.#post(target, REQUEST_PATH).end(body);
    const cancelTimeout = this.#options.timer.after(TIMEOUT_MS, () => {
      sent.destroy(new Error(`no answer within ${TIMEOUT_MS} ms`));
    });
    sent.on("close", cancelTimeout);
    return sent;
  }

  #post(target: PeerAddress, path: string): ClientRequest {
    const send = this.#agent instanceof SecureAgent ? requestSecurely : request;
    const headers = { [NODE_HEADER]: this.#options.name() };
    return send({ ...target, agent: this.#agent, method: "POST", path, headers });
  }
}

/** @throws TidegateError INVALID_OPTION naming the field. */
export function validateAddress(
  field: FieldName,
  value: unknown,
  parse = parsePeerAddress,
): PeerAddress {
  const address = typeof value === "string" ? parse(value) : undefined;
  if (address === undefined) throw optionError(field, 'an address such as "10.0.0.1:8083"', value);
  return address;
}

/** A peer sends its answer with a length, within the same bound as a request. Any other response is a rejection. */
function isUsableAnswer({ statusCode, headers }: IncomingMessage): boolean {
  const hasLengthWithinBound = Number(headers["content-length"]) <= MAX_REQUEST_BYTES;
  return statusCode === STATUS.answered && hasLengthWithinBound;
}

function createAgent(tls: PeerTls | undefined): Agent {
  const pooling = { keepAlive: true, timeout: IDLE_MS };
  if (tls === undefined) return new Agent(pooling);

  const { cert, key, ca, name } = tls;
  // `ca` may be an intermediate authority.
  const trust = { ca, rejectUnauthorized: true, allowPartialTrustChain: true };
  // If `name` is undefined, Node expects the peer's host in its certificate.
  return new SecureAgent({ ...pooling, ...trust, cert, key, servername: name });
}
