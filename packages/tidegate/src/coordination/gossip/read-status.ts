// Describes a gossiping node for telemetry.

import type { GossipStatus } from "../../ports/telemetry.ts";
import { sumDebts } from "./allowance/debts.ts";
import type { NodeContext } from "./counts/node-context.ts";
import type { Joining } from "./membership/joining.ts";
import type { Peers } from "./membership/peers.ts";
import type { Publisher } from "./replication/publisher.ts";
import type { RemoteUsage } from "./replication/remote-usage.ts";
import type { Replica } from "./replication/replica.ts";

interface StatusSources {
  readonly context: NodeContext;
  readonly replica: Replica;
  readonly publisher: Publisher;
  readonly remoteUsage: RemoteUsage;
  readonly peers: Peers;
  readonly joining: Joining;
}

export function readStatus(sources: StatusSources): GossipStatus {
  const { context, replica, publisher, remoteUsage, peers, joining } = sources;
  const { address, instance, region } = replica.own;
  const { cluster, keys, store } = context;
  const now = context.steady();
  return {
    address,
    instance,
    region,
    joined: cluster.hasJoined,
    joinTimedOut: joining.hasTimedOut,
    slowPeers: joining.slowPeers,
    lacksCounts: replica.catchUp.lacksCounts,
    peers: peers.status(now),
    rounds: cluster.round,
    lagMs: Math.round(peers.lagUs(now) / 1_000),
    keys: Math.max(store.size, keys.size),
    recentKeys: keys.size,
    keysWaiting: publisher.waiting,
    forgivenUnits: remoteUsage.forgivenUnits,
    debts: () => sumDebts(context),
  };
}
