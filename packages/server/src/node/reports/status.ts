// The status of all nodes: each reports its own, and the node that is asked adds them up.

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
import { type ClusterStatus, type NodeStatus, nodeStatus } from "../resources.ts";
import type { NodeReport, ServiceNode } from "../service-node.ts";
import { needsStore } from "../store/store-settings.ts";
import { showTraffic } from "./show-traffic.ts";

type IsShown = (policy: string) => boolean;

/** Returns the status as a caller may see it. */
export type StatusView = (isShown: IsShown) => ClusterStatus;

export async function collectStatus(node: ServiceNode): Promise<StatusView> {
  const degraded: string[] = [];
  const reports: NodeReport[] = [];
  const unknownNodes: string[] = [];
  const pauseIfDue = createSlicer(node.timers);
  try {
    for (const [name, text] of await node.otherReports()) {
      if (text === undefined) unknownNodes.push(name);
      else {
        const report: NodeReport = JSON.parse(text);
        if ((report.format ?? 0) <= REPORT_FORMAT) reports.push(report);
        else
          degraded.push(`Node ${name} is left out, because it runs a newer version of Tidegate.`);
      }
      await pauseIfDue();
    }
  } catch (error) {
    degraded.push(`Only the traffic of this node is shown, because ${messageOf(error)}.`);
  }
  reports.push(await node.report());
  const nodes = reports
    .map(({ status }) => keepKnownFields(status))
    .sort((a, b) => (a.name < b.name ? -1 : 1));
  const tallies = Map.groupBy(
    reports.flatMap((report) => report.tallies),
    (tally) => tally.policy,
  );
  const steps = mapSteps([...node.control.policies.byName.keys()], (policy) =>
    showTraffic(addTallies(tallies.get(policy) ?? [emptyTally(policy)])),
  );
  const traffic = await inSlices(steps, node.timers);
  if (unknownNodes.length > 0)
    degraded.push(
      `The state and traffic of ${listFirstNames(unknownNodes)} are unknown: no reports are arriving.`,
    );
  for (const { status } of reports.filter(({ isOverloaded }) => isOverloaded)) {
    degraded.push(
      `Node ${status.name} is overloaded: in the last minute, it denied calls without checking their limits.`,
    );
  }
  const withFiles = nodes.filter(
    ({ application, fileHash }) => !application && fileHash !== NO_POLICIES,
  );
  if (new Set(withFiles.map(({ fileHash }) => fileHash)).size > 1) {
    degraded.push("The nodes have different policies in their files.");
  }
  const awaitsApplications = node.configuration.applications && traffic.length === 0;
  const common = {
    node: node.name,
    deployment: nameDeployment(node),
    awaitsApplications,
    servesExamples: node.servesExamples,
    nodes,
    unknownNodes,
  };
  return (isShown) => {
    const shown = traffic.filter(({ policy }) => isShown(policy));
    const outage = describeOutage(node, nodes, isShown);
    const affected = shown
      .filter((tally) => tally.degraded > 0)
      .map(({ policy }) => `\`${policy}\``);
    if (outage.length === 0 && affected.length > 0) {
      outage.push(
        `In the last minute, ${listFirstNames(affected)} answered some requests without Redis.`,
      );
    }
    return { ...common, degraded: [...outage, ...degraded], traffic: shown };
  };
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
  const redis = home?.replace(/^.*?:\/\/| tidegate$/g, "");
  return [listFirstNames([...applications].sort()), redis, digestOf(secret)]
    .filter(Boolean)
    .join(" · ");
}

/** The effect of each onStoreFailure, for one policy and for several. */
const EFFECTS = {
  allow: ["allows all requests", "allow all requests"],
  deny: ["denies all requests", "deny all requests"],
  local: ["is counted by each node alone", "are counted by each node alone"],
  share: ["is divided among the nodes", "are divided among the nodes"],
} as const;

/** Returns the effect of an outage of Redis, and then its causes. Empty if there is no outage. */
function describeOutage(
  node: ServiceNode,
  nodes: readonly NodeStatus[],
  isShown: IsShown,
): string[] {
  const cut = nodes.filter(({ readiness }) => hasOutage(readiness));
  if (cut.length === 0) return [];
  const circuits = cut.flatMap(({ readiness }) => readiness.circuits);
  const open = circuits.filter(({ state }) => state !== "closed");
  const times = open.map(({ since }) => since);
  if (node.storeWatch.state === "unavailable") times.push(node.storeWatch.since);
  const since = times.length > 0 ? ` since ${times.sort()[0]}` : "";
  const shards = [...new Set(open.map((circuit) => circuit.node))];
  const isPart = !shards.includes("") && shards.length > 0;
  const where =
    cut.length < nodes.length ? ` for ${listFirstNames(cut.map(({ name }) => name))}` : "";
  const what = isPart ? `Redis at ${listFirstNames(shards)}` : "Redis";
  const stored = [...node.control.policies.byName].filter(
    ([name, { coordination }]) => isShown(name) && needsStore(coordination),
  );
  const byMode = Map.groupBy(stored, ([, { definition }]): string =>
    definition.shadow ? "allow" : (definition.onStoreFailure ?? "allow"),
  );
  const effects = Object.entries(EFFECTS).flatMap(([mode, [singular, several]]) => {
    const names = byMode.get(mode)?.map(([name]) => `\`${name}\``) ?? [];
    return names.length === 0
      ? []
      : `${listFirstNames(names)} ${names.length > 1 ? several : singular}`;
  });
  const effect = effects.join("; ") || "no policy uses it";
  return [
    `${what} is down${where}${since}${isPart ? ". For its keys," : ":"} ${effect}.`,
    ...new Set(cut.map(({ readiness }) => `Cause: ${readiness.reason ?? "no answer"}.`)),
  ];
}
