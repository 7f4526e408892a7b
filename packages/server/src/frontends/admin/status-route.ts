// The routes that answer with the status of the deployment.

import type { BlockList, ServiceStatus } from "../../node/reports/status-resources.ts";
import { type AdminCall, listReadablePolicies, requirePermissionForAll } from "./admin-call.ts";

const HIDDEN_PROBLEM = "the configuration has a problem; an admin of all policies can read it";

export async function getStatus(call: AdminCall): Promise<ServiceStatus> {
  const { caller } = call;
  const policies = listReadablePolicies(call);
  const permissions = {
    mayChange: policies.filter((name) => caller.may("admin", name)),
    mayReset: policies.filter((name) => caller.may("admin", name) || caller.may("reset", name)),
    mayChangeAll: caller.may("admin"),
  };

  const view = await call.status();
  const status = {
    ...view((name) => caller.may("read", name)),
    caller: caller.name,
    ...permissions,
  };
  if (permissions.mayChangeAll) return status;

  // A problem can quote any part of the file.
  const nodes = status.nodes.map((node) => ({
    ...node,
    problems: node.problems.length === 0 ? [] : [HIDDEN_PROBLEM],
  }));
  return { ...status, nodes };
}

export async function listBlocks(call: AdminCall): Promise<BlockList> {
  // Loaded on demand, like the history that it reads, so that the service starts sooner.
  const { listBlockedKeys } = await import("../../node/reports/blocked-keys.ts");
  return listBlockedKeys(call.node, listReadablePolicies(call));
}

export async function copyChanges(
  call: AdminCall & { readonly by: object },
): Promise<ServiceStatus> {
  const { node, by } = call;
  requirePermissionForAll(call);

  await node.control.changes.copyToPrimary();
  node.logger.info(by, "copied the changes of this node to Redis");
  return getStatus(call);
}
