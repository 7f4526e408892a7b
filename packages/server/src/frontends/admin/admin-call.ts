// A request to the admin API, and the policies that its caller may see.

import { isMarkedExact, markExact, unknownName, unmarkExact } from "tidegate/internal/options";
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
  readonly pathParameter: string;
  readonly query: string;
  readonly body: unknown;
  /** Collects the status of all nodes. */
  readonly status: () => Promise<StatusView>;
}

/** @throws ProblemError if the caller lacks the permission of the call for this policy. */
export function requirePermission({ caller, permission }: AdminCall, policy: string): void {
  if (caller.may(permission, policy)) return;
  throw new ProblemError(
    "forbidden",
    `${caller.name} lacks the permission "${permission}" for this policy.`,
  );
}

/** @throws ProblemError if the caller does not have the permission of the call for all policies. */
export function requirePermissionForAll({ caller, permission }: AdminCall): void {
  if (caller.may(permission)) return;
  throw new ProblemError(
    "forbidden",
    `${caller.name} lacks the permission "${permission}" for all policies.`,
  );
}

/** @throws ProblemError if the caller lacks the permission, or the policy does not exist. */
export function findPolicy(call: AdminCall, name: string) {
  requirePermission(call, name);
  const policy = call.node.control.policies.byName.get(name);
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
  return unknownName("policy", name, "this service", listReadablePolicies(call));
}

export function listReadablePolicies({ node, caller }: AdminCall): string[] {
  return [...node.control.policies.byName.keys()].filter((name) => caller.may("read", name));
}

/** Returns the time on the shared clock, by which changes expire. */
export const sharedNowMs = ({ node }: AdminCall) => node.sharedClock.nowMs();

/** Returns the key of an override in its stored form. */
export function readOverrideKey({ node, pathParameter: policy }: AdminCall, key: string): string {
  return node.control.policies.hashOverrideKey(policy, dropNeedlessMark(key));
}

/** A program may put any key into "exact()", without asking whether it looks like a pattern. */
export function dropNeedlessMark(key: string): string {
  return isMarkedExact(key) ? markExact(unmarkExact(key)) : key;
}
