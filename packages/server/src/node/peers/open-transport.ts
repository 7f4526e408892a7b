// Opens the HTTP transport over which a service gossips with its peers, and connects it to the service's budget of
// connections, its counters and its log.

import type { TidegateError } from "tidegate";
import { type HttpTransport, httpTransport, type PeerTls } from "tidegate/gossip";
import { formatPeerAddress } from "tidegate/internal/options";
import type { GossipCounts } from "tidegate-control";
import { readPemFiles } from "../../config/pem-files.ts";
import { RANK } from "../../net/connection.ts";
import { watchHttp } from "../../net/http/http-connection.ts";
import { ListenError } from "../../net/listen-error.ts";
import type { Infrastructure } from "../../telemetry/infrastructure.ts";
import type { PeersLog } from "./peers-log.ts";
import type { PeersSettings } from "./peers-settings.ts";

export type Peers = NonNullable<PeersSettings["peers"]>;

/** The options of the transport that only the service uses. */
type Hooks = Required<NonNullable<Parameters<typeof httpTransport>[0]["internal"]>>;

/** @throws ListenError if the port is not available. */
export async function openTransport(
  { host, port, members, dns, advertise, tls: pemFiles }: Peers & { readonly host: string },
  { budget, timers }: Infrastructure,
  counters: GossipCounts,
  log: PeersLog,
): Promise<HttpTransport> {
  const tls = pemFiles.cert === undefined ? undefined : (readPemFiles(pemFiles) as PeerTls);

  // The transport's connections count against the same budget as those of clients.
  const connections: Hooks["connections"] = {
    watch: (server, extraBytes) =>
      watchHttp(server, budget, {
        // With TLS, only peers complete the handshake, so a connection needs no further proof.
        needsNoToken: () => tls !== undefined,
        extraBytes,
        keepsConnections: true,
      }),
    trust: (socket) => budget.trust(socket, RANK.named),
  };

  try {
    return await httpTransport({
      listen: formatPeerAddress({ host, port }),
      // The configuration has exactly one of the two.
      members: members ?? { dns: dns! },
      advertise,
      tls,
      internal: { timer: timers, connections, telemetry: createTelemetry(counters, log) },
    });
  } catch (error) {
    // The library blames its option `listen` for a port that is not available. We name our own settings instead.
    const { field, cause } = error as TidegateError;
    if (field !== "listen") throw error;

    const listener = {
      name: "peers",
      host,
      port,
      setting: "peers.port",
      hostSetting: "peers.host",
      adviceIfInUse:
        "Each process needs its own port for gossip, even the workers of node:cluster or PM2.",
    };
    throw new ListenError(listener, cause);
  }
}

/** Counts the messages that the transport loses or rejects, and logs the results of its DNS lookups. */
function createTelemetry(counters: GossipCounts, log: PeersLog): Hooks["telemetry"] {
  return {
    lost(reason, peer) {
      counters.lost[reason] += 1;
      if (reason === "unlisted") log.unlistedBy(peer);
    },
    rejected: (reason, bytes, peer) =>
      counters.gossiped({ direction: "rejected", bytes, reason }, peer),
    resolved: log.resolved,
  };
}
