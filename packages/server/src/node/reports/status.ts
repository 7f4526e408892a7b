// Builds the status of the whole service for the dashboard. Each node writes a report of its state and its last minute
// of traffic. The node that is asked adds them up, and explains in sentences why the service is degraded, if it is.

import { messageOf } from "tidegate/internal/platform";
import {
  addTallies,
  digestOf,
  emptyTally,
  hasOutage,
  NO_POLICIES,
  REPORT_FORMAT,
} from "tidegate-control";
import { createSlicer, inSlices, mapSteps } from "tidegate-control/base";
import { listFirstNames } from "../../base/words.ts";
import {
  type ClusterStatus,
  type NodeStatus,
  nodeStatus,
  type PolicyTraffic,
} from "../resources.ts";
import type { NodeReport, ServiceNode } from "../service-node.ts";
import { needsStore } from "../store/store-settings.ts";
import { showTraffic } from "./show-traffic.ts";

type IsShown = (policy: string) => boolean;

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
  const collected = await collectReports(node);
  const nodes = collected.reports
    .map(({ status }) => keepKnownFields(status))
    .sort((a, b) => (a.name < b.name ? -1 : 1));
  const traffic = await sumTraffic(node, collected.reports);
  const nodeProblems = describeNodeProblems(collected, nodes);

  const common = {
    node: node.name,
    deployment: nameDeployment(node),
    awaitsApplications: node.configuration.applications && traffic.length === 0,
    servesExamples: node.servesExamples,
    nodes,
    unknownNodes: collected.unknownNodes,
  };

  return (isShown) => {
    const shown = traffic.filter(({ policy }) => isShown(policy));
    const cutOff = nodes.filter(({ readiness }) => hasOutage(readiness));
    const outage =
      cutOff.length > 0
        ? describeOutage(node, { nodes, cutOff }, isShown)
        : describeRecentOutage(shown);
    return { ...common, degraded: [...outage, ...nodeProblems], traffic: shown };
  };
}

async function collectReports(node: ServiceNode): Promise<Reports> {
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

function sumTraffic(node: ServiceNode, reports: readonly NodeReport[]): Promise<PolicyTraffic[]> {
  const tallies = reports.flatMap((report) => report.tallies);
  const byPolicy = Map.groupBy(tallies, (tally) => tally.policy);
  const steps = mapSteps([...node.control.policies.byName.keys()], (policy) =>
    showTraffic(addTallies(byPolicy.get(policy) ?? [emptyTally(policy)])),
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

/** Tunnels give two deployments the same address, so the name ends with an id. */
function nameDeployment({ control: { policies, changes } }: ServiceNode): string {
  const { home, secret } = changes.log;
  if (changes.guard.isForeign) return "unknown deployment";

  const applications = new Set(
    [...policies.published.values()].flatMap((code) => code.applications),
  );
  // `home` is the URL of Redis and the key prefix. The scheme and the default prefix tell the reader nothing.
  const redis = home?.replace(/^.*?:\/\/| tidegate$/g, "");
  return [listFirstNames([...applications].sort()), redis, digestOf(secret)]
    .filter(Boolean)
    .join(" · ");
}

/** The effect of each onStoreFailure. */
const EFFECTS = {
  allow: { singular: "allows all requests", plural: "allow all requests" },
  deny: { singular: "denies all requests", plural: "deny all requests" },
  local: { singular: "is counted by each node alone", plural: "are counted by each node alone" },
  share: { singular: "is divided among the nodes", plural: "are divided among the nodes" },
};

/** Returns the effect of an outage of Redis, and then its causes. `cutOff` has the nodes that cannot reach Redis. */
function describeOutage(
  node: ServiceNode,
  { nodes, cutOff }: Record<"nodes" | "cutOff", readonly NodeStatus[]>,
  isShown: IsShown,
): string[] {
  const openCircuits = cutOff
    .flatMap(({ readiness }) => readiness.circuits)
    .filter(({ state }) => state !== "closed");

  const startTimes = openCircuits.map(({ since }) => since);
  if (node.storeWatch.state === "unavailable") startTimes.push(node.storeWatch.since);
  const since = startTimes.length > 0 ? ` since ${startTimes.sort()[0]}` : "";

  const names = cutOff.map(({ name }) => name);
  const forNodes = cutOff.length < nodes.length ? ` for ${listFirstNames(names)}` : "";
  const effects = describeEffects(node, isShown);

  // Each shard of a Cluster has a circuit with its address. A single server has one without a name.
  const shards = [...new Set(openCircuits.map((circuit) => circuit.node))];
  const isPartial = shards.length > 0 && !shards.includes("");
  const headline = isPartial
    ? `Redis at ${listFirstNames(shards)} is down${forNodes}${since}. For its keys, ${effects}.`
    : `Redis is down${forNodes}${since}: ${effects}.`;

  const causes = cutOff.map(({ readiness }) => `Cause: ${readiness.reason ?? "no answer"}.`);
  return [headline, ...new Set(causes)];
}

/** For example: "`api` allows all requests; `login` denies all requests". */
function describeEffects({ control }: ServiceNode, isShown: IsShown): string {
  const affected = [...control.policies.byName].filter(
    ([name, { coordination }]) => isShown(name) && needsStore(coordination),
  );
  const byMode = Map.groupBy(affected, ([, { definition }]): string =>
    definition.shadow ? "allow" : (definition.onStoreFailure ?? "allow"),
  );

  const effects = Object.entries(EFFECTS).flatMap(([mode, { singular, plural }]) => {
    const names = byMode.get(mode)?.map(([name]) => `\`${name}\``);
    if (names === undefined) return [];
    return `${listFirstNames(names)} ${names.length > 1 ? plural : singular}`;
  });
  return effects.join("; ") || "no policy uses it";
}

function describeRecentOutage(traffic: readonly PolicyTraffic[]): string[] {
  const names = traffic.filter(({ degraded }) => degraded > 0).map(({ policy }) => `\`${policy}\``);
  if (names.length === 0) return [];
  return [`In the last minute, ${listFirstNames(names)} answered some requests without Redis.`];
}
