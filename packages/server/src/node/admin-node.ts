// This node as admins see it: its name, its policies, its report, and its link to the other nodes.

import { hostname } from "node:os";
import type { Decision, Limiter } from "tidegate";
import { countedKey } from "tidegate/validation";
import { type ClaimLog, memoryClaimLog } from "tidegate-quota";
import { lastOf, nextTurn, type Timers } from "../base/timers.ts";
import { readVersion } from "../base/version.ts";
import { withoutOverlap } from "../base/without-overlap.ts";
import type { Configuration } from "../configuration.ts";
import { type Cluster, type OwnNode, singleNode } from "./cluster/cluster.ts";
import type { Control } from "./control/control.ts";
import { writeDenialId } from "./insight/denial-ids.ts";
import type { TrafficReport } from "./insight/traffic.ts";
import type { ServiceGossip } from "./peers/service-gossip.ts";
import type { Readiness } from "./readiness.ts";
import type { NodeStatus } from "./resources.ts";
import type { ServiceTelemetry } from "./service-telemetry.ts";

export interface NodeReport {
  readonly status: NodeStatus;
  /** Whether the node has shed calls in the last minute. */
  readonly isOverloaded: boolean;
  /** By policy, for those with traffic. */
  readonly traffic: Readonly<Record<string, TrafficReport>>;
}

export interface AdminNodeOptions {
  readonly configuration: Configuration;
  /** The store, without its password. */
  readonly storeName: string;
  readonly gossip: ServiceGossip | undefined;
  readonly control: Control;
  readonly limiter: Limiter;
  readonly telemetry: ServiceTelemetry;
  readonly readiness: Readiness;
  readonly timers: Timers;
}

export interface AdminNode extends AdminNodeOptions {
  readonly name: string;
  /** Starts to exchange changes and reports. The port tells the nodes of one machine apart. */
  join(httpPort: number): Promise<void>;
  report(): Promise<NodeReport>;
  readonly otherReports: Cluster["reports"];
  /** The log of claims on quotas. Its calls wait for `join`. */
  readonly claims: ClaimLog;
  /** Returns the id by which `explain` finds a denial. */
  denialId(decision: Decision, cost: number): string;
  close(): Promise<void>;
}

export function createAdminNode(options: AdminNodeOptions): AdminNode {
  const { control, timers, gossip } = options;
  const startedAt = timers.timestamp();
  let name = hostname();
  let cluster: Cluster | undefined;
  const joined = Promise.withResolvers<Cluster>();
  const report = withoutOverlap(() => writeReport(options, { name, startedAt }));
  return {
    ...options,
    get name() {
      return name;
    },
    async join(httpPort) {
      name = gossip?.transport.address ?? `${name}:${httpPort}`;
      const asText = async () => JSON.stringify(await report());
      const claims = memoryClaimLog(() => timers.now());
      cluster = await openCluster(options, {
        name,
        replica: control.changes,
        claims,
        report: asText,
      });
      control.changes.follow(cluster);
      joined.resolve(cluster);
    },
    report,
    claims: async (text, after) => (await joined.promise).claims(text, after),
    otherReports: async () => cluster?.reports() ?? new Map(),
    denialId(decision, cost) {
      const { revision } = control.policies;
      const denial = {
        ...decision,
        key: countedKey(decision.key),
        cost,
        at: timers.timestamp(),
        node: name,
        revision,
      };
      return writeDenialId(control.changes.log.secret, denial);
    },
    async close() {
      await Promise.all([control.stop(), cluster?.close()]);
    },
  };
}

async function openCluster(
  { configuration, gossip, timers }: AdminNodeOptions,
  node: OwnNode,
): Promise<Cluster> {
  const { store, redisTls, redisPrefix = "tidegate" } = configuration;
  if (store !== "memory") {
    const { connectRedis } = await import("tidegate/redis");
    const { ThroughRedis } = await import("./cluster/through-redis.ts");
    return new ThroughRedis(connectRedis(store, redisTls), redisPrefix, node, timers);
  }
  if (gossip === undefined) return singleNode(node);
  const { throughPeers } = await import("./cluster/through-peers.ts");
  const peers = () => gossip.counts.status()?.peers ?? [];
  return throughPeers(node, {
    transport: gossip.transport,
    peers,
    secret: configuration.gossip!.peers.secret,
    timers,
  });
}

/** Pauses after each policy, so that a report does not delay checks. */
async function writeReport(
  { control, telemetry, readiness, storeName, timers }: AdminNodeOptions,
  identity: Pick<NodeStatus, "name" | "startedAt">,
): Promise<NodeReport> {
  const traffic: Record<string, TrafficReport> = {};
  for (const [policy, counts] of telemetry.policies) {
    if (counts.traffic === undefined) continue;
    traffic[policy] = counts.traffic.report();
    await nextTurn(timers);
  }
  const held = [...((await lastOf(telemetry.heldUnits(), timers)) ?? [])];
  const leases = Object.fromEntries(held.filter(([policy]) => telemetry.policies.has(policy)));
  const { revision, fileHash } = control.policies;
  const status = {
    ...{ ...identity, version: readVersion(), store: storeName, readiness: readiness.check() },
    ...{ leases, revision, fileHash, problems: control.problems.all() },
  };
  return { status, traffic, isOverloaded: telemetry.overloadedRotations > 0 };
}
