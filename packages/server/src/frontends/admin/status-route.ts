// The routes that answer with the status of the deployment.

import { ProblemError } from "../../base/problem.ts";
import type { ServiceStatus } from "../../node/resources.ts";
import { type AdminCall, policyNames } from "./admin-call.ts";

export async function getStatus(call: AdminCall): Promise<ServiceStatus> {
  const { caller, status } = call;
  const mayChange = policyNames(call).filter((name) => caller.may("admin", name));
  const mayReset = policyNames(call).filter(
    (name) => caller.may("admin", name) || caller.may("reset", name),
  );
  const mayChangeAll = caller.may("admin");
  const isShown = (name: string) => caller.may("read", name);
  const all = {
    ...(await status())(isShown),
    caller: caller.name,
    mayChange,
    mayReset,
    mayChangeAll,
  };
  if (mayChangeAll) return all;
  // A problem can quote any part of the file.
  const hidden = "the configuration has a problem; an admin of all policies can read it";
  const nodes = all.nodes.map((node) => ({
    ...node,
    problems: node.problems.length === 0 ? [] : [hidden],
  }));
  return { ...all, nodes };
}

export async function copyChanges(
  call: AdminCall & { readonly by: object },
): Promise<ServiceStatus> {
  const { caller, node, by } = call;
  if (!caller.may("admin"))
    throw new ProblemError(
      "forbidden",
      `${caller.name} lacks the permission "admin" for all policies.`,
    );
  await node.control.changes.copyToPrimary();
  node.logger.info(by, "copied the changes of this node to Redis");
  return getStatus(call);
}
