// The status of all nodes: each reports its own, and the node that is asked adds them up.

import { messageOf } from "tidegate/validation";
import { inSlices, mapSteps, nextTurn } from "../../base/timers.ts";
import type { ClusterStatus, NodeStatus } from "../resources.ts";
import type { NodeReport, ServiceNode } from "../service-node.ts";
import { addTraffic } from "../traffic/traffic.ts";

export async function collectStatus(node: ServiceNode): Promise<ClusterStatus> {
  const degraded: string[] = [];
  const reports: NodeReport[] = [];
  try {
    for (const [name, text] of await node.otherReports()) {
      if (text === undefined)
        degraded.push(`Node ${name} does not report; its traffic is missing here.`);
      else reports.push(JSON.parse(text));
      await nextTurn(node.timers);
    }
  } catch (error) {
    degraded.push(`Only the traffic of this node is shown, because ${messageOf(error)}.`);
  }
  reports.push(await node.report());
  const nodes = reports.map(({ status }) => status).sort((a, b) => (a.name < b.name ? -1 : 1));
  const steps = mapSteps([...node.control.policies.byName.keys()], (policy) => {
    const own = reports.flatMap((one) =>
      Object.hasOwn(one.traffic, policy) ? one.traffic[policy]! : [],
    );
    return addTraffic(policy, own, node.timers);
  });
  const traffic = await inSlices(steps, node.timers);
  degraded.unshift(...nodes.flatMap(findStoreFaults));
  if (traffic.some((one) => one.degraded > 0)) {
    degraded.push(
      "In the last minute, some requests were answered without the store, by onStoreFailure.",
    );
  }
  for (const { status } of reports.filter(({ isOverloaded }) => isOverloaded)) {
    degraded.push(
      `Node ${status.name} is overloaded: in the last minute, it denied calls without a count.`,
    );
  }
  if (new Set(nodes.map(({ fileHash }) => fileHash)).size > 1) {
    degraded.push("The nodes have different policies in their files.");
  }
  return { node: node.name, degraded, nodes, traffic };
}

function findStoreFaults({ name, readiness: { store, circuits, reason } }: NodeStatus): string[] {
  if (store !== "unavailable" && circuits.every(({ state }) => state === "closed")) return [];
  return [
    `The store does not answer node ${name}, so onStoreFailure decides${reason ? `: ${reason}` : ""}.`,
  ];
}
