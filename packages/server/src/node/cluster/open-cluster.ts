// Links a node to the other nodes of its service: through Redis, through its gossip peers, or to none. The link carries
// the log of changes, the reports for the dashboard and the history, but no counts. Each kind is imported on demand.
//
// The link also carries the "claims", by which nodes divide Envoy's quotas among them. Their log is in Redis, or else
// in memory. Gossip peers all use the log of one node.

import { type Cluster, type Follower, type OwnNode, singleNode } from "tidegate-control";
import type { Timers } from "tidegate-control/base";
import type { ClaimLog } from "tidegate-envoy-quota";
import type { HistorySettings } from "../history/history-settings.ts";
import type { NodeSettings } from "../node-settings.ts";
import type { WatchedLimiter } from "../open-limiter.ts";
import { toRedisOptions } from "../store/store-settings.ts";

export interface ClusterLink {
  readonly cluster: Cluster;
  /** The log in which all nodes claim shares of Envoy's quotas. */
  readonly claims: ClaimLog;
  /** Stops reading the policies that applications publish. Only with Redis. */
  readonly stopFollowing?: () => void;
}

interface ClusterOptions
  extends Pick<WatchedLimiter, "gossip" | "readiness" | "storeName" | "storeWatch"> {
  readonly configuration: NodeSettings & HistorySettings;
  readonly control: Follower;
  readonly timers: Timers;
  readonly onlyWatches: boolean;
}

export async function openCluster(node: OwnNode, options: ClusterOptions): Promise<ClusterLink> {
  const { configuration, gossip, timers } = options;
  if (configuration.store !== "memory") return openThroughRedis(node, options);

  const ownClaims = createMemoryClaims(timers);
  if (gossip === undefined) return { cluster: singleNode(node), claims: ownClaims };

  const { throughPeers } = await import("./through-peers.ts");
  const peerOptions = {
    transport: gossip.transport,
    peers: () => gossip.statistics.status()?.peers ?? [],
    secrets: configuration.peers?.secret,
    timers,
  };
  const cluster = throughPeers({ ...node, claims: ownClaims }, peerOptions);
  return { cluster, claims: cluster.claims };
}

async function openThroughRedis(node: OwnNode, options: ClusterOptions): Promise<ClusterLink> {
  const { connectRedis } = await import("tidegate/internal/redis");
  const { ThroughRedis } = await import("tidegate-control/redis");
  const { followApplications } = await import("../applications.ts");
  const { redisClaims } = await import("./redis-claims.ts");

  const { configuration, readiness, timers, storeName, storeWatch, onlyWatches } = options;
  const { store, redis } = configuration;
  const connection = connectRedis(store, toRedisOptions(redis));

  // Applications publish their policies in the same Redis, so that reader shares the connection.
  const stopFollowing = followApplications(connection, configuration, options);

  const urlWithoutUser = storeName.replace(/\/\/.*@/, "//");
  const member = { ...node, store: urlWithoutUser, onlyWatches };
  const cluster = new ThroughRedis(connection, redis.prefix, member, timers, readiness.hasOutage);

  // The cluster polls Redis anyway. While those polls are answered, the health check needs fewer pings.
  storeWatch.relyOn(cluster);
  return { cluster, claims: redisClaims(cluster), stopFollowing };
}

/** The first call loads the module, because only Envoy's quotas need it. */
function createMemoryClaims(timers: Timers): ClaimLog {
  let loading: Promise<ClaimLog> | undefined;
  return async (text, after) => {
    loading ??= import("tidegate-envoy-quota").then((quota) =>
      quota.memoryClaimLog(() => timers.now()),
    );
    const log = await loading;
    return log(text, after);
  };
}
