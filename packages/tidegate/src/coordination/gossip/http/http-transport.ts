// Carries gossip from node to node over HTTP: a server for incoming messages, and a link to each peer.
//
// A node accepts requests from its members, and from the processes that it sends messages to itself: a member under
// another address, or a node that a member has reported. So two clusters stay apart, even if one of them lists a node
// of the other: that node rejects its messages, and sends none.

import { Agent, type IncomingMessage, request } from "node:http";
import { request as requestSecurely, Agent as SecureAgent } from "node:https";
import { optionError, validateOptions } from "../../../options/options.ts";
import {
  formatPeerAddress,
  type PeerAddress,
  parseListenAddress,
  parsePeerAddress,
} from "../../../options/peer-address.ts";
import type { FieldName } from "../../../options/problem.ts";
import { setNewest } from "../../../platform/collections.ts";
import { type Timer, waitAtMost } from "../../../ports/timer.ts";
import type { Transport } from "../../../ports/transport.ts";
import { createSystemId, systemTimer } from "../../../runtime/system.ts";
import { type DnsMembers, type DnsMembersOptions, watchDns } from "./dns-members.ts";
import { findOwnHost, isAnyHost } from "./own-host.ts";
import { type LossReason, PeerLink, TIMEOUT_MS } from "./peer-link.ts";
import {
  addressOf,
  MAX_REQUEST_BYTES,
  NODE_HEADER,
  PATH,
  type PeerConnections,
  type PeerTls,
  REQUEST_PATH,
  type Receiver,
  type RejectionReason,
  type RequestHandler,
  startPeerServer,
} from "./peer-server.ts";

/** Peers whose state is kept. The link that was used least recently is removed first. */
const MAX_LINKS = 2_048;
/** How long a connection without requests stays open. */
const IDLE_MS = 60_000;
/** How long close() waits for messages in flight. */
const FLUSH_MS = 800;

/** Receives events of a transport. Every method is optional, is called synchronously, and must not throw. */
export interface HttpTransportTelemetry {
  /** A message to a peer did not arrive, as far as is known. */
  lost?(reason: LossReason, peer: string): void;
  /**
   * A request was rejected before gossip read its message. `bytes` is 0 if its size is not known. `peer` is the address
   * of an unlisted sender.
   */
  rejected?(reason: RejectionReason, bytes: number, peer?: string): void;
  /**
   * Lookups of `members.dns` began to fail, with this error, or succeed again, without one. `members` are those of the
   * last answer.
   */
  resolved?(error: Error | undefined, members: readonly string[]): void;
}

/** Options of httpTransport(). */
export interface HttpTransportOptions {
  /** The address to listen on, such as "0.0.0.0:8083". Port 0 is any free port. */
  readonly listen: string;
  /**
   * All nodes, as a list of addresses or as a DNS name that has the address of each: `{ dns: "tidegate-peers:8083" }`.
   * The node itself may be among them. The default port is 8083. Other nodes are rejected until a member lists them.
   */
  readonly members: readonly string[] | { readonly dns: string };
  /**
   * The address under which other nodes reach this one, with or without a port. Default: the host of `listen`, or if
   * that is 0.0.0.0 or "::", the first address of this machine that is not a loopback address.
   */
  readonly advertise?: string | undefined;
  /** Mutual TLS between nodes: each accepts only certificates that `ca` signed. */
  readonly tls?: PeerTls | undefined;
  /**
   * For the service and the tests of Tidegate. Any release may change it.
   * @internal
   */
  readonly internal?: {
    /** For a program that limits the connections of all its ports together. Default: 4,096 connections at most. */
    readonly connections?: PeerConnections;
    /** Hooks for lost and rejected messages, and for DNS lookups. Default: none. */
    readonly telemetry?: HttpTransportTelemetry;
    /** Timer for timeouts and backoffs. Default: real time. */
    readonly timer?: Timer;
  };
}

/** A transport that listens. Until gossip opens it, it answers that the node is starting. */
export interface HttpTransport extends Transport {
  /**
   * Replaces the certificate, key and authority of `tls` for new connections. Requests in flight finish.
   * @throws TidegateError INVALID_OPTION; the old ones then stay in use.
   * @example
   * const read = (name: string) => readFileSync(`/etc/tls/${name}`, "utf8");
   * transport.setTls({ cert: read("tls.crt"), key: read("tls.key"), ca: read("ca.crt") });
   */
  setTls(tls: Omit<PeerTls, "name">): void;
  readonly port: number;
  /** Returns the reason why a peer is unreachable; undefined if nothing was sent to it yet. @internal */
  whyUnreachable(address: string): string | undefined;
  /**
   * Sends a request of the application to the `serve` handler of a peer, and returns the response; 16 MiB each at most.
   * Rejects after 2 s. The secret of gossip does not sign these requests: without TLS, sign them yourself.
   * @internal
   */
  request(address: string, body: Uint8Array): Promise<Uint8Array>;
  /**
   * Sets the handler for the requests of peers.
   * @internal
   */
  serve(handler: RequestHandler): void;
}

const OPTIONS = ["listen", "members", "advertise", "tls", "internal"];

/**
 * Creates the transport of `gossip()` for nodes that reach each other over a network, and starts to listen.
 * @throws TidegateError INVALID_OPTION naming the option, also if `listen` is not available.
 * @example
 * const transport = await httpTransport({ listen: "0.0.0.0:8083", members: { dns: "tidegate-peers:8083" } });
 */
export async function httpTransport(options: HttpTransportOptions): Promise<HttpTransport> {
  validateOptions("httpTransport", options, OPTIONS);
  const { advertise, tls } = options;
  const { connections, telemetry, timer = systemTimer } = options.internal ?? {};
  const listen = validateAddress("listen", options.listen, parseListenAddress);
  const members = validateMembers(options.members);
  if (advertise !== undefined) validateAddress("advertise", advertise);
  let receiver: Receiver | undefined;
  let handler: RequestHandler | undefined;
  let known: DnsMembers = { members: () => (Array.isArray(members) ? members : []), close() {} };
  let name = "";
  const links = new PeerLinks({ tls, timer, telemetry, name: () => name });
  const server = await startPeerServer({
    listen,
    tls,
    connections,
    receiver: () => receiver,
    handler: () => handler,
    name: () => name,
    allows: (sender) =>
      sender === name || known.members().includes(addressOf(sender)) || links.leadTo(sender),
    rejected: (...rejection) => telemetry?.rejected?.(...rejection),
  });
  const { port } = server;
  const host = isAnyHost(listen.host) ? findOwnHost() : listen.host;
  const address = formatPeerAddress(parsePeerAddress(advertise ?? "", port) ?? { host, port });
  // The host name of a machine may have characters that a header cannot carry.
  name = `${address.replace(/[^!-~]/g, "?")} ${createSystemId()}`;
  if (!Array.isArray(members)) {
    const resolved: DnsMembersOptions["resolved"] = (...result) => telemetry?.resolved?.(...result);
    known = await watchDns({ name: members, timer, resolved });
  }
  const close = async () => {
    known.close();
    await links.close();
    receiver = undefined;
    server.close();
  };
  let closing: Promise<void> | undefined;
  return {
    port,
    address,
    setTls(renewed) {
      server.setTls(renewed);
      links.setTls(renewed);
    },
    open(receive, maxBytes) {
      receiver = { receive, maxBytes };
    },
    send(to, message) {
      const isTooLarge = receiver !== undefined && message.length > receiver.maxBytes;
      if (isTooLarge) telemetry?.lost?.("too-large", to);
      else links.send(to, message);
    },
    members: () => known.members(),
    knowsMembers: () => Array.isArray(members) || known.members().length > 0,
    isRejected: () => known.members().some((member) => links.find(member)?.isUnlisted),
    isListening: (peer) => links.find(peer)?.isListening === true,
    request: (peer, body) => links.request(peer, body),
    serve(given) {
      handler = given;
    },
    whyUnreachable(peer) {
      const link = links.find(peer);
      return link && (link.reason ?? "the peer has sent no counts lately");
    },
    close() {
      closing ??= close();
      return closing;
    },
  };
}

function validateAddress(field: FieldName, value: unknown, parse = parsePeerAddress): PeerAddress {
  const address = typeof value === "string" ? parse(value) : undefined;
  if (address !== undefined) return address;
  throw optionError(field, 'an address such as "10.0.0.1:8083"', value);
}

/** Returns the addresses of a list, or the DNS name. */
function validateMembers(members: HttpTransportOptions["members"]): string[] | PeerAddress {
  if (Array.isArray(members)) {
    return members.map((member, index) => {
      return formatPeerAddress(validateAddress(["members", index], member));
    });
  }
  if (typeof members !== "object" || members === null) {
    throw optionError("members", 'a list of addresses, or { dns: "tidegate-peers:8083" }', members);
  }
  return validateAddress(["members", "dns"], (members as { readonly dns: string }).dns);
}

interface PeerLinksOptions {
  readonly tls: PeerTls | undefined;
  readonly timer: Timer;
  readonly telemetry: HttpTransportTelemetry | undefined;
  /** Returns this node's value of NODE_HEADER. */
  readonly name: () => string;
}

/** The links to all peers, by address. The link that was used last is last. */
class PeerLinks {
  readonly #links = new Map<string, PeerLink>();
  readonly #agent: Agent;
  readonly #options: PeerLinksOptions;
  #isClosed = false;

  constructor(options: PeerLinksOptions) {
    this.#agent = createAgent(options.tls);
    this.#options = options;
  }

  /** The agent pools connections by these options, so the old ones become idle and close. */
  setTls({ cert, key, ca }: PeerTls): void {
    Object.assign((this.#agent as SecureAgent).options, { cert, key, ca });
  }

  send(address: string, message: Uint8Array): void {
    const link = this.#isClosed ? undefined : this.#linkTo(address);
    if (link === undefined) this.#options.telemetry?.lost?.("unreachable", address);
    else link.send(message);
  }

  async request(address: string, body: Uint8Array): Promise<Uint8Array> {
    const target = validateAddress("address", address);
    if (this.#isClosed) throw new Error("the transport is closed");
    const sent = this.#post(target, REQUEST_PATH).end(body);
    const cancel = this.#options.timer.after(TIMEOUT_MS, () => {
      sent.destroy(new Error(`no answer within ${TIMEOUT_MS} ms`));
    });
    sent.on("close", cancel);
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      sent.on("response", resolve).on("error", reject);
    });
    const fits = Number(response.headers["content-length"]) <= MAX_REQUEST_BYTES;
    if (response.statusCode === 200 && fits) return Buffer.concat(await response.toArray());
    sent.destroy();
    throw new Error(`the peer rejected the request with HTTP status ${response.statusCode}`);
  }

  /** Returns the link to a peer; undefined if nothing was sent to it yet. */
  find(address: string): PeerLink | undefined {
    return this.#links.get(address);
  }

  /** Whether one of the links leads to the process with this value of NODE_HEADER. */
  leadTo(name: string): boolean {
    return [...this.#links.values()].some((link) => link.name === name);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    const links = [...this.#links.values()];
    const idle = Promise.all(links.map((link) => link.idle()));
    await waitAtMost(FLUSH_MS, this.#options.timer, idle);
    for (const link of links) link.close();
    // Ends the requests that are still in flight.
    this.#agent.destroy();
    await idle;
  }

  #post(target: PeerAddress, path: string) {
    const send = this.#agent instanceof SecureAgent ? requestSecurely : request;
    const headers = { [NODE_HEADER]: this.#options.name() };
    return send({ ...target, agent: this.#agent, method: "POST", path, headers });
  }

  #linkTo(address: string): PeerLink | undefined {
    let link = this.#links.get(address);
    if (link === undefined) {
      // The address may come from a message, so it may be invalid.
      const target = parsePeerAddress(address);
      if (target === undefined) return undefined;
      const post = () => this.#post(target, PATH);
      const { timer, telemetry } = this.#options;
      link = new PeerLink({ post, timer, lost: (reason) => telemetry?.lost?.(reason, address) });
    }
    setNewest(this.#links, address, link, MAX_LINKS);
    return link;
  }
}

function createAgent(tls: PeerTls | undefined): Agent {
  const settings = { keepAlive: true, timeout: IDLE_MS };
  if (tls === undefined) return new Agent(settings);
  const { cert, key, ca, name } = tls;
  const servername = name === undefined ? {} : { servername: name };
  const trust = { ca, rejectUnauthorized: true, allowPartialTrustChain: true };
  return new SecureAgent({ ...settings, cert, key, ...servername, ...trust });
}
