// A node is the part of a service behind its frontends: the limiter, the policies in force, the saved data, and the
// link to the other nodes.
//
// It starts in two steps. openNode() gives the frontends a limiter. join() follows once a port is open, because the
// port is a part of the node's name. The node becomes ready only after both.

import { hostname } from "node:os";
import type { CheckRequest, Decision } from "tidegate";
import {
  type Cluster,
  type OwnNode,
  type PolicyRules,
  type PolicyTally,
  type Recorder,
  writeReport,
} from "tidegate-control";
import { type Logger, type Timers, withoutOverlap } from "tidegate-control/base";
import type { ClaimLog } from "tidegate-envoy-quota";
import { readVersion } from "../base/version.ts";
import { type Control, openControl } from "./changes/control.ts";
import { type ClusterLink, openCluster } from "./cluster/open-cluster.ts";
import type { SavedCounts } from "./counts/saved-counts.ts";
import type { DataSettings } from "./data-settings.ts";
import { openDenials } from "./denials.ts";
import type { HistorySettings } from "./history/history-settings.ts";
import { openHistory } from "./history/open-history.ts";
import type { NodeSettings } from "./node-settings.ts";
import { type NodeData, openData } from "./open-data.ts";
import { type NodeDependencies, openLimiter, type WatchedLimiter } from "./open-limiter.ts";
import type { NodeStatus } from "./resources.ts";

/** The state of a node, as it sends it to the others for the dashboard. */
export interface NodeReport {
  /** The REPORT_FORMAT of the node that wrote it. */
  readonly format: number;
  readonly status: NodeStatus;
  /** Whether the node has shed calls in the last minute. */
  readonly isOverloaded: boolean;
  /** The last minute of each policy with requests. */
  readonly tallies: readonly PolicyTally[];
}

/** From WatchedLimiter, it has the limiter and its observers: the telemetry, the readiness and the store's health. */
export interface ServiceNode extends WatchedLimiter {
  /** The configuration that the node has started with. */
  readonly configuration: NodeSettings & HistorySettings;
  readonly control: Control;
  readonly timers: Timers;
  readonly logger: Logger;
  /** Until `join`, only the name of the host. */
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
  /** Reads the history that the gossip peers have recorded. */
  readonly peerSteps: NonNullable<Cluster["peerSteps"]>;
  /** The log in which all nodes claim shares of Envoy's quotas. Its calls wait for `join`. */
  readonly claims: ClaimLog;
  /** Returns the id by which `explain` finds a denial. */
  denialId(decision: Decision, request: CheckRequest): string;
  /** Waits for the first ping of the store, and for the changes and counts of the other nodes. */
  ready(): Promise<boolean>;
}

/** The result of the first step of the start. */
interface NodeParts extends Omit<WatchedLimiter, "close">, Pick<NodeData, "database" | "counts"> {
  readonly configuration: ServiceNode["configuration"];
  readonly control: Control;
  readonly timers: Timers;
  readonly logger: Logger;
  readonly onlyWatches: boolean;
}

/** @throws TidegateError INVALID_OPTION if the configuration is wrong, or the database cannot be read. */
export async function openNode(
  configuration: ServiceNode["configuration"] & DataSettings,
  rules: PolicyRules,
  dependencies: NodeDependencies,
): Promise<ServiceNode> {
  const { timers, logger, onlyWatches = false } = dependencies;
  const data = await openData(configuration, dependencies);
  const { database, counts } = data;

  let watched: WatchedLimiter;
  try {
    const clock = counts?.clock ?? dependencies.clock;
    watched = await openLimiter(configuration, { ...dependencies, clock }, counts);
  } catch (error) {
    await data.close();
    throw error;
  }

  const closeLimiterAndData = () => watched.close().finally(data.close);
  try {
    const control = await openControl(
      { ...dependencies, ...watched, configuration, database },
      rules,
    );
    const parts: NodeParts = {
      ...watched,
      configuration,
      control,
      database,
      counts,
      timers,
      logger,
      onlyWatches,
    };
    if (counts !== undefined) startSavingCounts(counts, parts);
    return createNode(parts, closeLimiterAndData);
  } catch (error) {
    await closeLimiterAndData();
    throw error;
  }
}

function startSavingCounts(counts: SavedCounts, parts: NodeParts): void {
  const { telemetry, logger, readiness, control } = parts;
  if (counts.loss) {
    telemetry.lost(counts.loss);
    logger.warn({ code: "TIDEGATE_STORE_LOST_DATA", reason: counts.loss }, "counts were lost");
  }

  counts.start({
    isStopping: () => readiness.draining,
    report: (problems) => control.problems.set("counts", problems),
  });
}

function createNode(parts: NodeParts, closeLimiterAndData: () => Promise<void>): ServiceNode {
  const { control, timers, gossip, readiness, storeWatch, database, counts } = parts;
  const startedAt = timers.timestamp();

  // Only join() assigns these three.
  let name = hostname();
  let link: ClusterLink | undefined;
  let recorder: Recorder | undefined;

  const linked = Promise.withResolvers<ClusterLink>();
  const caughtUp = Promise.all([linked.promise, parts.joined]).then(() => catchUp(parts));
  const denials = openDenials(parts, () => name);
  const report = withoutOverlap(() => buildReport(parts, { name, startedAt }));

  async function join(ownPort: number): Promise<void> {
    name = gossip?.transport.address ?? `${name}:${ownPort}`;
    const ownNode: OwnNode = {
      name,
      replica: control.changes,
      report: async () => JSON.stringify(await report()),
      steps: (page) => recorder?.readPacked(page),
    };
    link = await openCluster(ownNode, parts);

    // The start does not wait for the disk.
    database?.setOwner({ startedAt, savesCounts: counts !== undefined });
    recorder = openHistory({ ...parts, node: name, shared: link.cluster.steps });
    control.changes.follow(link.cluster);
    linked.resolve(link);
  }

  return {
    ...parts,
    get name() {
      return name;
    },
    get recorder() {
      return recorder;
    },
    join,
    report,
    claims: async (text, after) => (await linked.promise).claims(text, after),
    otherReports: async () => link?.cluster.reports() ?? new Map(),
    peerSteps: async (page, skipped) => link?.cluster.peerSteps?.(page, skipped) ?? new Map(),
    denialId: denials.idOf,
    async ready() {
      if (storeWatch.state === "unknown") await storeWatch.check();
      await caughtUp;
      return readiness.check().ready;
    },
    async close() {
      link?.stopFollowing?.();
      await recorder?.close();
      await Promise.all([denials.close(), control.stop(), link?.cluster.close()]);
      await closeLimiterAndData();
    },
  };
}

/** A node must get no requests before it has the blocks and overrides of the others. */
async function catchUp({ control, readiness }: NodeParts): Promise<void> {
  await control.changes.catchUpFirst();
  // Until now, the node had only its own clock. If that is wrong, it may have ended saved blocks too early.
  await control.policies.expire();
  readiness.opened();
}

function buildReport(
  parts: NodeParts,
  { name, startedAt }: Pick<NodeStatus, "name" | "startedAt">,
): Promise<NodeReport> {
  const status = {
    name,
    isDashboard: parts.onlyWatches ? true : undefined,
    startedAt,
    version: readVersion(),
    store: parts.storeName,
    readiness: parts.readiness.check(),
  };
  return writeReport(parts, status, parts.overload.isRecent);
}
