// A node that has crashed, has stopped in an outage, or is cut off from Redis may hold units that Redis lacks. No
// other node can tell, so an export waits until it is back, or until an operator declares that it is gone for good.

import { messageOf } from "tidegate/internal/platform";
import { toIso } from "tidegate-control/base";
import { ProblemError } from "../../base/problem.ts";
import type { NodeReport } from "../../node/cluster/member.ts";
import { collectReports } from "../../node/reports/status.ts";
import type { ServiceStatus } from "../../node/reports/status-resources.ts";
import type { ServiceNode } from "../../node/service-node.ts";
import { type AdminCall, requirePermissionForAll } from "./admin-call.ts";
import { MAX_NAMED_NODES } from "./edits/request-bodies.ts";
import { getStatus } from "./status-route.ts";

/** @throws ProblemError if a node that sends no report may owe units that it served by `toMs`. */
export async function requireNoAbsentNodes(
  node: ServiceNode,
  reports: readonly NodeReport[],
  toMs: number,
): Promise<void> {
  const owing = (await listAbsentNodes(node, reports)).filter(
    ({ paidUntilMs }) => paidUntilMs <= toMs,
  );
  if (owing.length === 0) return;

  const named = owing.slice(0, MAX_NAMED_NODES);
  const lines = [
    "The range may be incomplete, because Redis may lack units of nodes that are stopped or cut off:",
    ...named.map(({ name, paidUntilMs }) => `  ${name}, since ${toIso(paidUntilMs)}`),
    "Reconnect each, or start it again on its data directory. If one is gone for good, or now has another name, run:",
    `  tidegate forget-nodes ${named.map(({ name }) => name).join(" ")} --reason "…"`,
  ];
  throw new ProblemError("conflict", lines.join("\n"));
}

export async function forgetNodes(
  call: AdminCall & { readonly by: object },
  { nodes }: { readonly nodes: readonly string[] },
): Promise<ServiceStatus> {
  const { node, by } = call;
  requirePermissionForAll(call);

  const absent = await listAbsentNodes(node, (await collectReports(node)).reports);
  const wrong = nodes.find((given) => !absent.some(({ name }) => name === given));
  if (wrong !== undefined) {
    const detail = `No export is waiting for ${JSON.stringify(wrong)}: that node is running, or is unknown.`;
    throw new ProblemError("not-found", detail, "nodes");
  }

  if (nodes.length > 0) await node.payers?.forget(nodes).catch(failAsConflict);
  node.logger.warn({ ...by, nodes }, "exports no longer wait for the units of these nodes");
  return getStatus(call);
}

async function listAbsentNodes({ payers }: ServiceNode, reports: readonly NodeReport[]) {
  const paidUntil = (await payers?.list().catch(failAsConflict)) ?? new Map<string, number>();
  for (const { status } of reports) paidUntil.delete(status.name);
  return Array.from(paidUntil, ([name, paidUntilMs]) => ({ name, paidUntilMs }));
}

function failAsConflict(error: unknown): never {
  throw new ProblemError(
    "conflict",
    `The list of nodes is out of reach, because ${messageOf(error)}. Try again later.`,
  );
}
