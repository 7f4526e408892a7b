// A request to the admin API, and the policies that its caller may see.

import { unknownName } from "tidegate/internal/options";
import type { Caller } from "../../access/caller.ts";
import { ProblemError } from "../../base/problem.ts";
import type { StatusView } from "../../node/reports/status.ts";
import type { ServiceNode } from "../../node/service-node.ts";

export interface AdminCall {
  readonly node: ServiceNode;
  readonly caller: Caller;
  /** The permission that the call needs for its policy. */
  readonly permission: "read" | "reset" | "admin";
  /** The variable part of the path: a policy, or the number or id of a change. */
  readonly name: string;
  readonly query: string;
  readonly body: unknown;
  /** Collects the status of all nodes. */
  readonly status: () => Promise<StatusView>;
}

export function requirePermission({ caller, permission }: AdminCall, policy: string): string {
  if (caller.may(permission, policy)) return policy;
  throw new ProblemError(
    "forbidden",
    `${caller.name} lacks the permission "${permission}" for this policy.`,
  );
}

export function findPolicy(call: AdminCall, name: string) {
  const policy = call.node.control.policies.byName.get(requirePermission(call, name));
  if (policy !== undefined) return policy;
  throw new ProblemError("unknown-policy", describeUnknown(call, name), "policy");
}

function describeUnknown(call: AdminCall, name: string): string {
  const {
    configuration: { applications },
    control: { policies },
  } = call.node;
  if (!applications && policies.published.has(name))
    return "This policy is defined in an application's code. Set applications: true, or run `tidegate dashboard`.";
  if (applications && policies.byName.size === 0)
    return "No application has joined on this Redis and prefix. Call joinDashboard(limiter) in one.";
  return unknownName("policy", name, "this service", policyNames(call));
}

export function policyNames({ node, caller }: AdminCall): string[] {
  return [...node.control.policies.byName.keys()].filter((name) => caller.may("read", name));
}

/** Returns the time on the shared clock, by which changes expire. */
export const nowOf = ({ node }: AdminCall) => node.sharedClock.nowMs();
