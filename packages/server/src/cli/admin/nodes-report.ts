// Formats the nodes of a service for a terminal.

import { formatDuration } from "../../base/words.ts";
import type { NodeStatus, ServiceStatus } from "../../node/reports/status-resources.ts";
import { writeTable } from "../table.ts";

export function writeNodes({
  deployment,
  nodes,
  degraded,
}: Omit<ServiceStatus, "traffic">): string {
  const warnings = degraded.length > 0 ? `${degraded.join("\n")}\n\n` : "";
  const table = writeTable(nodes.map((node) => [node.name, describeNode(node)]));
  return `${warnings}${table}\nDeployment: ${deployment}\n`;
}

function describeNode(node: NodeStatus): string[] {
  const { version, startedAt, store, readiness, revision, fileHash, problems } = node;
  const source = node.isDashboard ? "dashboard" : `policy hash ${fileHash}`;
  const lines = [
    `${describeState(node)}, version ${version}, started at ${startedAt}, revision ${revision}, ${source}`,
  ];

  if (node.application) lines.push(`application ${node.application}`);
  lines.push(`store ${store}: ${readiness.store}`);
  if (readiness.gossip) {
    const { reachable, nodes, lagMs } = readiness.gossip;
    lines.push(`gossip: ${reachable} of ${nodes} nodes, ${formatDuration(lagMs)} behind at most`);
  }
  return [...lines, ...problems.map((problem) => `problem: ${problem}`)];
}

function describeState({ readiness }: NodeStatus): string {
  if (readiness.draining) return "stopping";
  return readiness.ready ? "ready" : "not ready";
}
