// Builds the status of the whole service for the dashboard. Each node writes a report of its state and its last minute
// of traffic. The node that is asked adds them up, and explains in sentences why the service is degraded, if it is.

import { messageOf } from "tidegate/internal/platform";
import { digestOf, NO_POLICIES, type PolicyTally, REPORT_FORMAT } from "tidegate-control";
import { createSlicer, inSlices, mapSteps } from "tidegate-control/base";
import { listFirstNames } from "../../base/words.ts";
import type { NodeReport } from "../cluster/member.ts";
import type { ServiceNode } from "../service-node.ts";
import { mergeLastMinute, readLastMinute } from "./last-minute.ts";
import { describeOutage, type IsShown } from "./outage-words.ts";
import { showTraffic } from "./show-traffic.ts";
import {
  type ClusterStatus,
  type NodeStatus,
  nodeStatus,
  type PolicyTraffic,
} from "./status-resources.ts";

/** The home of a log is a URL and a key prefix: "redis://host:6379 tidegate". These parts tell the reader nothing. */
const SCHEME_OR_DEFAULT_PREFIX = /^.*?:\/\/| tidegate$/g;

/** Returns the status as a caller may see it. */
export type StatusView = (isShown: IsShown) => ClusterStatus;

interface Reports {
  readonly reports: readonly NodeReport[];
  /** The nodes that sent no report. */
  readonly unknownNodes: string[];
  /** Sentences about reports that could not be used. */
  readonly failures: readonly string[];
}

export async function collectStatus(node: ServiceNode): Promise<StatusView> {
  const [collected, recorded] = await Promise.all([collectReports(node), readLastMinute(node)]);
  const nodes = collected.reports
    .map(({ status }) => keepKnownFields(status))
    .sort((a, b) => (a.name < b.name ? -1 : 1));
  const traffic = await sumTraffic(node, collected.reports, recorded);
  const nodeProblems = describeNodeProblems(collected, nodes);

  // `traffic` has an entry for each policy, even for one without requests.
  const hasPolicies = traffic.length > 0;

  const common = {
    node: node.name,
    deployment: nameDeployment(node),
    awaitsApplications: node.configuration.applications && !hasPolicies,
    servesExamples: node.servesExamples,
    nodes,
    unknownNodes: collected.unknownNodes,
  };

  return (isShown) => ({
    ...common,
    degraded: [...describeOutage(node, { nodes, traffic }, isShown), ...nodeProblems],
    traffic: traffic.filter(({ policy }) => isShown(policy)),
  });
}

export async function collectReports(node: ServiceNode): Promise<Reports> {
  const reports: NodeReport[] = [];
  const unknownNodes: string[] = [];
  const failures: string[] = [];
  const pauseIfDue = createSlicer(node.timers);

  try {
    for (const [name, json] of await node.otherReports()) {
      const report: NodeReport | undefined = json === undefined ? undefined : JSON.parse(json);
      if (report === undefined) {
        unknownNodes.push(name);
      } else if (report.format > REPORT_FORMAT) {
        failures.push(`Node ${name} is left out, because it runs a newer version of Tidegate.`);
      } else {
        reports.push(report);
      }
      await pauseIfDue();
    }
  } catch (error) {
    failures.push(`Only the traffic of this node is shown, because ${messageOf(error)}.`);
  }

  reports.push(await node.report());
  return { reports, unknownNodes, failures };
}

function sumTraffic(
  node: ServiceNode,
  reports: readonly NodeReport[],
  recordedTallies: readonly PolicyTally[],
): Promise<PolicyTraffic[]> {
  const byPolicy = (tallies: readonly PolicyTally[]) =>
    Map.groupBy(tallies, ({ policy }) => policy);
  const reported = byPolicy(reports.flatMap(({ tallies }) => tallies));
  const recorded = byPolicy(recordedTallies);
  const steps = mapSteps([...node.control.policies.byName.keys()], (policy) =>
    showTraffic(
      mergeLastMinute(policy, { reported: reported.get(policy), recorded: recorded.get(policy) }),
    ),
  );
  return inSlices(steps, node.timers);
}

function describeNodeProblems(
  { reports, unknownNodes, failures }: Reports,
  nodes: readonly NodeStatus[],
): string[] {
  const problems = [...failures];
  if (unknownNodes.length > 0) {
    const names = listFirstNames(unknownNodes);
    problems.push(`The state and traffic of ${names} are unknown: no reports are arriving.`);
  }

  for (const { status } of reports.filter(({ isOverloaded }) => isOverloaded)) {
    problems.push(
      `Node ${status.name} is overloaded: in the last minute, it denied calls without checking their limits.`,
    );
  }

  const withFiles = nodes.filter(
    ({ application, fileHash }) => !application && fileHash !== NO_POLICIES,
  );
  if (new Set(withFiles.map(({ fileHash }) => fileHash)).size > 1) {
    problems.push("The nodes have different policies in their files.");
  }
  return problems;
}

/** Another version may report other fields, which this one cannot filter by the caller's permissions. */
function keepKnownFields(status: NodeStatus): NodeStatus {
  return Object.fromEntries(
    Object.entries(status).filter(([name]) => name in nodeStatus.entries),
  ) as NodeStatus;
}

/**
 * Names a deployment, which is all nodes that share a log of changes, as in "shop · 127.0.0.1:6379 · ID". Through SSH
 * tunnels, staging and production may have the same address. So the name ends with an id of the log.
 */
function nameDeployment({ control: { policies, changes } }: ServiceNode): string {
  const { home, secret } = changes.log;
  const hasReachedOtherRedis = changes.guard.isForeign;
  if (hasReachedOtherRedis) return "unknown deployment";

  const applications = new Set(
    [...policies.published.values()].flatMap((code) => code.applications),
  );
  const redis = home?.replace(SCHEME_OR_DEFAULT_PREFIX, "");
  return [listFirstNames([...applications].sort()), redis, digestOf(secret)]
    .filter(Boolean)
    .join(" · ");
}
