// A request to the admin API, and the policies that its caller may see.

import { unknownName } from "tidegate/validation";
import type { Caller } from "../../access/caller.ts";
import { toMs } from "../../base/dates.ts";
import { ProblemError } from "../../base/problem.ts";
import type { ServiceStatus } from "../../node/resources.ts";
import type { ServiceNode } from "../../node/service-node.ts";

export interface AdminCall {
  readonly node: ServiceNode;
  readonly caller: Caller;
  /** The variable part of the path: a policy, or the id of a change. */
  readonly name: string;
  readonly query: string;
  readonly body: unknown;
  /** Collects the status of all nodes. */
  readonly status: () => Promise<Omit<ServiceStatus, "caller">>;
}

export function requireRight({ caller }: AdminCall, policy: string): string {
  if (caller.may("admin", policy)) return policy;
  throw new ProblemError("forbidden", `${caller.name} lacks the right "admin" for this policy.`);
}

export function findPolicy(call: AdminCall, name: string) {
  const policy = call.node.control.policies.byName.get(requireRight(call, name));
  if (policy !== undefined) return policy;
  throw new ProblemError(
    "unknown-policy",
    unknownName("policy", name, "this service", policyNames(call)),
    "policy",
  );
}

export function policyNames({ node, caller }: AdminCall): string[] {
  return [...node.control.policies.byName.keys()].filter((name) => caller.may("admin", name));
}

export const nowOf = ({ node }: AdminCall) => toMs(node.timers.timestamp());
