// Carries gossip from node to node over HTTP: a server for incoming messages, and a link to each peer.
//
// A node accepts requests from its members. It also accepts them from any process that has answered one of its own
// messages: a member under another address, or a node that a member has reported. So two clusters stay apart, even if
// one of them lists a node of the other: that node rejects its messages, and sends none.

import { optionError, validateOptions } from "../../../options/options.ts";
import {
  formatPeerAddress,
  type PeerAddress,
  parseListenAddress,
  parsePeerAddress,
} from "../../../options/peer-address.ts";
import type { Timer } from "../../../ports/timer.ts";
import type { Transport } from "../../../ports/transport.ts";
import { createSystemId, systemTimer } from "../../../runtime/system.ts";
import { type DnsMembers, watchDns } from "./dns-members.ts";
import { findOwnHost, isAnyHost } from "./own-host.ts";
import type { LossReason } from "./peer-link.ts";
import { PeerLinks, validateAddress } from "./peer-links.ts";
import type {
  PeerConnections,
  Receiver,
  RejectionReason,
  RequestHandler,
} from "./peer-listener.ts";
import { type PeerServer, type PeerTls, startPeerServer } from "./peer-server.ts";
import { addressOfNode, formatNodeName } from "./protocol.ts";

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
  /**
   * The address to listen on, such as "0.0.0.0:8083". Port 0 is any free port. Each process needs its own port, even a
   * worker of node:cluster or PM2.
   */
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
  const { list, dnsName } = validateMembers(options.members);
  if (advertise !== undefined) validateAddress("advertise", advertise);

  const state: TransportState = {
    name: "",
    membership: fixedMembership(list),
    receiver: undefined,
    handler: undefined,
  };
  const links = new PeerLinks({
    tls,
    timer,
    name: () => state.name,
    lost: (reason, peer) => telemetry?.lost?.(reason, peer),
  });
  const server = await startPeerServer({
    listen,
    tls,
    connections,
    receiver: () => state.receiver,
    handler: () => state.handler,
    name: () => state.name,
    allows: (sender) => {
      const isMember = state.membership.members().includes(addressOfNode(sender));
      return sender === state.name || isMember || links.hasHeardFrom(sender);
    },
    rejected: (...rejection) => telemetry?.rejected?.(...rejection),
  });

  // The port may be known only now.
  const { port } = server;
  const address = findAdvertisedAddress(listen.host, port, advertise);
  state.name = formatNodeName(address, createSystemId());

  if (dnsName !== undefined) {
    state.membership = await watchDns({
      name: dnsName,
      timer,
      resolved: (error, members) => telemetry?.resolved?.(error, members),
    });
  }
  const hasFixedMembers = dnsName === undefined;
  return createTransport(state, { address, server, links, telemetry, hasFixedMembers });
}

/** Returns `advertise` if it is set, with `port` as its default port. Otherwise, the address on which we listen. */
function findAdvertisedAddress(
  listenHost: string,
  port: number,
  advertise: string | undefined,
): string {
  const host = isAnyHost(listenHost) ? findOwnHost() : listenHost;
  const advertised = advertise === undefined ? undefined : parsePeerAddress(advertise, port);
  return formatPeerAddress(advertised ?? { host, port });
}

/** The values that are set after the server has begun to listen. It reads them for each request. */
interface TransportState {
  /** The name of this process in requests and responses. Empty until the port is known. */
  name: string;
  /** The fixed list of members. With a DNS name, that list is empty, and the name's watcher soon replaces it. */
  membership: DnsMembers;
  /** Set while gossip has the transport open. */
  receiver: Receiver | undefined;
  handler: RequestHandler | undefined;
}

interface TransportParts {
  readonly address: string;
  readonly server: PeerServer;
  readonly links: PeerLinks;
  readonly telemetry: HttpTransportTelemetry | undefined;
  readonly hasFixedMembers: boolean;
}

function createTransport(state: TransportState, parts: TransportParts): HttpTransport {
  const { address, server, links, telemetry, hasFixedMembers } = parts;
  const { membership } = state;
  let closing: Promise<void> | undefined;

  async function close(): Promise<void> {
    membership.close();
    // Keep receiving while the last messages leave.
    await links.close();
    state.receiver = undefined;
    server.close();
  }

  return {
    port: server.port,
    address,
    open(receive, maxBytes) {
      state.receiver = { receive, maxBytes };
    },
    send(to, message) {
      // The peers are expected to have the same limit as this node.
      const isTooLarge = state.receiver !== undefined && message.length > state.receiver.maxBytes;
      if (isTooLarge) {
        telemetry?.lost?.("too-large", to);
      } else {
        links.send(to, message);
      }
    },
    close() {
      closing ??= close();
      return closing;
    },

    members: () => membership.members(),
    knowsMembers: () => hasFixedMembers || membership.members().length > 0,
    isRejected: () => membership.members().some((member) => links.find(member)?.health.isUnlisted),
    isListening: (peer) => links.find(peer)?.health.isListening === true,
    whyUnreachable(peer) {
      const link = links.find(peer);
      if (link === undefined) return undefined;
      return link.health.reason ?? "the peer has sent no counts lately";
    },

    request: (peer, body) => links.request(peer, body),
    serve(handler) {
      state.handler = handler;
    },
    setTls(renewed) {
      server.setTls(renewed);
      links.setTls(renewed);
    },
  };
}

/** A list of members that never changes, and so has nothing to close. */
function fixedMembership(list: string[]): DnsMembers {
  return { members: () => list, close() {} };
}

/** Returns either a list of addresses, or an empty one and a DNS name. */
function validateMembers(members: unknown): { list: string[]; dnsName?: PeerAddress } {
  if (Array.isArray(members)) {
    const list = members.map((member, index) => {
      return formatPeerAddress(validateAddress(["members", index], member));
    });
    return { list };
  }

  if (typeof members !== "object" || members === null) {
    throw optionError("members", 'a list of addresses, or { dns: "tidegate-peers:8083" }', members);
  }
  const { dns } = members as { readonly dns?: unknown };
  return { list: [], dnsName: validateAddress(["members", "dns"], dns) };
}
