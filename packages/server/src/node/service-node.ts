// The node behind the frontends: its limiter, its policies in force, its report, and its link to the other nodes.

import { existsSync } from "node:fs";
import { mkdir } from "node:fs/promises";
import { hostname } from "node:os";
import { join } from "node:path";
import type { CheckRequest, Decision } from "tidegate";
import {
  type Cluster,
  type OwnNode,
  type PolicyRules,
  type PolicyTally,
  type Recorder,
  singleNode,
  writeReport,
} from "tidegate-control";
import { type Timers, within, withoutOverlap } from "tidegate-control/base";
import type { ClaimLog } from "tidegate-envoy-quota";
import { readVersion } from "../base/version.ts";
import { type Control, openControl } from "./changes/control.ts";
import { SavedCounts } from "./counts/saved-counts.ts";
import { type DataSettings, MIGRATED, ownFolderOf } from "./data-settings.ts";
import { Database } from "./database/database.ts";
import { openDenials } from "./denials.ts";
import type { HistorySettings } from "./history/history-settings.ts";
import { openHistory } from "./history/open-history.ts";
import type { NodeSettings } from "./node-settings.ts";
import { type NodeDependencies, openLimiter, type WatchedLimiter } from "./open-limiter.ts";
import type { NodeStatus } from "./resources.ts";
import { toRedisOptions } from "./store/store-settings.ts";

export interface NodeReport {
  /** REPORT_FORMAT of its node. */
  readonly format?: number;
  readonly status: NodeStatus;
  /** Whether the node has shed calls in the last minute. */
  readonly isOverloaded: boolean;
  /** The last minute of each policy with requests. */
  readonly tallies: readonly PolicyTally[];
}

export interface ServiceNode extends WatchedLimiter {
  /** The configuration that the node has started with. */
  readonly configuration: NodeSettings & HistorySettings;
  readonly control: Control;
  readonly timers: Timers;
  readonly logger: NodeDependencies["logger"];
  readonly name: string;
  /** True for `tidegate dashboard`, which checks no requests. */
  readonly onlyWatches?: boolean;
  /** True while the node serves the example policies, because it has no configuration file. */
  servesExamples?: boolean;
  /** Starts to exchange changes and reports. The port tells the nodes of one machine apart. */
  join(ownPort: number): Promise<void>;
  report(): Promise<NodeReport>;
  readonly otherReports: Cluster["reports"];
  /** Undefined if the history is off, and before `join`. */
  readonly recorder: Recorder | undefined;
  readonly peerSteps: NonNullable<Cluster["peerSteps"]>;
  /** The log of claims on quotas. Its calls wait for `join`. */
  readonly claims: ClaimLog;
  /** Returns the id by which `explain` finds a denial. */
  denialId(decision: Decision, request: CheckRequest): string;
  /** Waits for the first ping of the store, and for the changes and counts of the other nodes. */
  ready(): Promise<boolean>;
}

type NodeParts = WatchedLimiter &
  Pick<NodeDependencies, "logger" | "onlyWatches"> &
  Pick<ServiceNode, "configuration" | "control" | "timers"> & {
    readonly database: Database | undefined;
    readonly savesCounts: boolean;
  };

/** A disk that hangs must not keep the service from stopping. */
const CLOSE_TIMEOUT_MS = 4_000;

/** @throws TidegateError INVALID_OPTION if the configuration is wrong, or the database cannot be read. */
export async function openNode(
  configuration: ServiceNode["configuration"] & DataSettings & { readonly host: string },
  rules: PolicyRules,
  dependencies: NodeDependencies,
): Promise<ServiceNode> {
  const { database, counts, close } = await openData(configuration, dependencies);
  const clock = counts?.clock ?? dependencies.clock;
  const opened = await openLimiter(configuration, { ...dependencies, clock }, counts).catch(
    async (error) => {
      await close();
      throw error;
    },
  );
  const watched = {
    ...opened,
    database,
    savesCounts: counts !== undefined,
    close: () => opened.close().finally(close),
  };
  try {
    const control = await openControl({ ...dependencies, ...watched, configuration }, rules);
    if (counts?.loss) {
      watched.telemetry.lost(counts.loss);
      dependencies.logger.warn(
        { code: "TIDEGATE_STORE_LOST_DATA", reason: counts.loss },
        "counts were lost",
      );
    }
    counts?.start({
      isStopping: () => watched.readiness.draining,
      report: (problems) => control.problems.set("counts", problems),
    });
    const { timers, logger, onlyWatches = false } = dependencies;
    return createNode({ ...watched, configuration, control, timers, logger, onlyWatches });
  } catch (error) {
    await watched.close();
    throw error;
  }
}

/** Opens the database of the node, if it has one, and loads the counts if the node saves them. */
async function openData(settings: Parameters<typeof openNode>[0], dependencies: NodeDependencies) {
  const { data, host, store, maxMemory: maxBytes } = settings;
  const { timers, logger } = dependencies;
  const folder = ownFolderOf(settings);
  if (folder === undefined) return { async close() {} };
  // Each user of the database reports its own failures.
  await mkdir(folder, { recursive: true, mode: 0o700 }).catch(() => undefined);
  const database = new Database(logger);
  await database.lockStart(folder);
  const isAlone = !dependencies.store && store === "memory" && !settings.peers;
  await database.open(folder, `${hostname()} ${host} ${settings.peers?.port ?? ""}`, {
    isStandalone: isAlone,
  });
  // Beside a Redis, the counts may still wait for `tidegate migrate`.
  if (!data.counts && (isAlone || settings.peers)) await database.eraseCounts();
  const savesCounts = !dependencies.store && (store === "memory" || settings.peers) && data.counts;
  const counts = savesCounts ? new SavedCounts({ ...dependencies, database, maxBytes }) : undefined;
  await counts?.load();
  if (
    store !== "memory" &&
    !settings.peers &&
    !existsSync(join(folder, MIGRATED)) &&
    (await database.readMeta("times").catch(() => undefined))
  )
    logger.warn(
      {},
      `the counts in ${folder} are ignored, because store is set; run \`tidegate migrate\` to add them to Redis`,
    );
  async function close() {
    const closed = Promise.resolve(counts?.close()).then(() => database.close());
    if (!(await within(CLOSE_TIMEOUT_MS, timers, closed))) {
      logger.warn({ reason: "the disk is too slow" }, "the latest counts may not have been saved");
    }
  }
  return { database, counts, close };
}

function createNode(options: NodeParts): ServiceNode {
  const { control, timers, gossip, readiness, storeWatch } = options;
  const startedAt = timers.timestamp();
  let name = hostname();
  let link: ClusterLink | undefined;
  let recorder: Recorder | undefined;
  const joined = Promise.withResolvers<ClusterLink>();
  // A node gets no requests before it has the blocks and overrides of the others.
  const opened = Promise.all([joined.promise, options.joined]).then(async () => {
    await control.changes.catchUpFirst();
    // Until now, the node had only its own clock. A wrong one may have ended the blocks in its files.
    await control.policies.expire();
    readiness.opened();
  });
  const denials = openDenials(options, () => name);
  const report = withoutOverlap(() => {
    const status = {
      name,
      ...(options.onlyWatches && { isDashboard: true }),
      startedAt,
      version: readVersion(),
      store: options.storeName,
      readiness: readiness.check(),
    };
    return writeReport(options, status, options.overload.isRecent);
  });
  return {
    ...options,
    get name() {
      return name;
    },
    get recorder() {
      return recorder;
    },
    async join(ownPort) {
      name = gossip?.transport.address ?? `${name}:${ownPort}`;
      const ownNode: OwnNode = {
        name,
        replica: control.changes,
        report: async () => JSON.stringify(await report()),
        steps: (page) => recorder?.readPacked(page),
      };
      link = await openCluster(options, ownNode);
      void options.database?.setOwner({ startedAt, savesCounts: options.savesCounts });
      recorder = openHistory({ ...options, node: name, shared: link.cluster.steps });
      control.changes.follow(link.cluster);
      joined.resolve(link);
    },
    report,
    claims: async (text, after) => (await joined.promise).claims(text, after),
    otherReports: async () => link?.cluster.reports() ?? new Map(),
    peerSteps: async (page, skipped) => link?.cluster.peerSteps?.(page, skipped) ?? new Map(),
    denialId: denials.idOf,
    async ready() {
      if (storeWatch.state === "unknown") await storeWatch.check();
      await opened;
      return readiness.check().ready;
    },
    async close() {
      link?.stopFollowing?.();
      await recorder?.close();
      await Promise.all([denials.close(), control.stop(), link?.cluster.close()]);
      await options.close();
    },
  };
}

/** Returns a log in memory. Its first call loads it, because only Envoy's quotas need it. */
function ownClaims(timers: Timers): ClaimLog {
  let log: Promise<ClaimLog> | undefined;
  return async (text, after) => {
    log ??= import("tidegate-envoy-quota").then((quota) =>
      quota.memoryClaimLog(() => timers.now()),
    );
    return (await log)(text, after);
  };
}

interface ClusterLink {
  readonly cluster: Cluster;
  /** The log of claims on Envoy's quotas that all nodes write to. */
  readonly claims: ClaimLog;
  /** Stops reading the policies of applications. Only with Redis. */
  readonly stopFollowing?: () => void;
}

async function openCluster(parts: NodeParts, node: OwnNode): Promise<ClusterLink> {
  const { configuration, gossip, readiness, timers, storeName, storeWatch, onlyWatches } = parts;
  const { store, redis } = configuration;
  if (store !== "memory") {
    const { connectRedis } = await import("tidegate/internal/redis");
    const { ThroughRedis } = await import("tidegate-control/redis");
    const { followApplications } = await import("./applications.ts");
    const { redisClaims } = await import("./cluster/redis-claims.ts");
    const connection = connectRedis(store, toRedisOptions(redis));
    const stopFollowing = followApplications(connection, configuration, parts);
    const member = { ...node, store: storeName.replace(/\/\/.*@/, "//"), onlyWatches };
    const cluster = new ThroughRedis(connection, redis.prefix, member, timers, readiness.hasOutage);
    storeWatch.relyOn(cluster);
    return { cluster, claims: redisClaims(cluster), stopFollowing };
  }
  const claims = ownClaims(timers);
  if (gossip === undefined) return { cluster: singleNode(node), claims };
  const { throughPeers } = await import("./cluster/through-peers.ts");
  const options = {
    transport: gossip.transport,
    peers: () => gossip.counts.status()?.peers ?? [],
    secrets: configuration.peers!.secret,
    timers,
  };
  const cluster = throughPeers({ ...node, claims }, options);
  return { cluster, claims: cluster.claims };
}
