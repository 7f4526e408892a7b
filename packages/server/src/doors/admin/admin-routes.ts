// The routes under /admin/v1. A caller sees and changes only the policies that its right `admin` is for.

import { countedKey, requestError, show, unknownName } from "tidegate/validation";
import { Document, isScalar, visit } from "yaml";
import type { Caller } from "../../access/caller.ts";
import { toMs } from "../../base/dates.ts";
import { ProblemError } from "../../base/problem.ts";
import type { ChangeLog } from "../../node/control/change-log.ts";
import { defineWithOverrides } from "../../node/control/definitions.ts";
import {
  type Authorship,
  applyEdit,
  type Edit,
  listChanges,
  undoOf,
} from "../../node/control/edits.ts";
import { readDenialId } from "../../node/denial-ids.ts";
import { explain } from "../../node/insight/explain.ts";
import { showPolicy } from "../../node/insight/policy-list.ts";
import type {
  ChangeEntry,
  ChangeList,
  Explanation,
  PolicyList,
  Status,
} from "../../node/resources.ts";
import type { ServiceNode } from "../../node/service-node.ts";
import { readStatusQuery } from "../http/request-body.ts";
import {
  KEY,
  OVERRIDE,
  type OverrideBody,
  POLICY,
  readChange,
  readOverrideDefinition,
  readPolicyDefinition,
} from "./read-edits.ts";

export interface AdminCall {
  readonly node: ServiceNode;
  readonly caller: Caller;
  /** The variable part of the path: a policy, or the id of a change. */
  readonly name: string;
  readonly query: string;
  readonly body: unknown;
  /** Collects the status of all nodes. */
  readonly status: () => Promise<Omit<Status, "caller">>;
}

/** Returns an object for JSON, or a text of YAML. */
type Handler = (call: AdminCall) => object | string | Promise<object>;

/** Handlers by path and method. */
export const ADMIN_ROUTES: Readonly<Record<string, Readonly<Record<string, Handler>>>> = {
  "/status": { GET: getStatus },
  "/explain": { GET: getExplanation },
  "/policies": { GET: getPolicies },
  "/policies/{policy}": { PUT: putPolicy, DELETE: deletePolicy },
  "/policies/{policy}/overrides": { PUT: putOverride, DELETE: deleteOverride },
  "/policies/{policy}/reset": { POST: reset },
  "/changes": { GET: getChanges },
  "/changes/{id}/undo": { POST: undo },
};

async function getStatus({ caller, status }: AdminCall): Promise<Status> {
  const all = { ...(await status()), caller: caller.name };
  if (caller.may("admin")) return all;
  const hidden = "the configuration has a problem; an admin of all policies can read it";
  const nodes = all.nodes.map((node) => ({
    ...node,
    leases: Object.fromEntries(
      Object.entries(node.leases).filter(([name]) => caller.may("admin", name)),
    ),
    problems: node.problems.length === 0 ? [] : [hidden],
  }));
  return {
    ...all,
    nodes,
    traffic: all.traffic.filter(({ policy }) => caller.may("admin", policy)),
  };
}

async function getExplanation(call: AdminCall): Promise<Explanation> {
  const { node, query } = call;
  const parameters = new URLSearchParams(query);
  const id = parameters.get("id");
  if (id === null) {
    const { policy = node.configuration.defaultPolicy, key, cost = 1 } = readStatusQuery(query);
    if (policy === undefined) throw requestError("policy", "the name of a policy", policy);
    findPolicy(call, policy);
    return explain(node, { policy, key, cost });
  }
  if (parameters.size > 1) throw requestError("id", "the only parameter", [...parameters.keys()]);
  const denied = readDenialId(node.control.changes.log.secret, id);
  if (denied === undefined) {
    const detail =
      "This id is incomplete, or from another service. Search by policy and key instead.";
    throw new ProblemError("not-found", detail, "id");
  }
  const { policy, key, cost, ...denial } = denied;
  findPolicy(call, policy);
  return { ...(await explain(node, { policy, key, cost })), denial };
}

function getPolicies(call: AdminCall): PolicyList | string {
  const { policies } = call.node.control;
  const { revision } = policies;
  const names = policyNames(call);
  const format = new URLSearchParams(call.query).get("format") ?? "json";
  if (format === "json")
    return { revision, policies: names.map((name) => showPolicy(policies, name, nowOf(call))) };
  if (format !== "yaml") throw requestError("format", '"json" or "yaml"', format);
  const all = names.map((name) => [name, defineWithOverrides(policies.byName.get(name)!.options)]);
  const file = new Document(
    { policies: Object.fromEntries(all) },
    { aliasDuplicateObjects: false },
  );
  file.commentBefore = ` The policies of revision ${revision}. Settings such as store and access are not included.`;
  visit(file, {
    Map(_, map) {
      map.flow = map.items.every(({ value }) => isScalar(value));
    },
  });
  return file.toString({ lineWidth: 120 });
}

function getChanges({ node: { control }, caller }: AdminCall): ChangeList {
  const changes = listChanges(control.changes.log).filter(({ policy }) =>
    caller.may("admin", policy),
  );
  return { revision: control.policies.revision, changes };
}

function putPolicy(call: AdminCall): Promise<ChangeEntry> {
  const policy = requireRight(call, call.name);
  const { by, fields } = readChange<{ definition: object }>(call.body, POLICY, call.caller);
  const value = readPolicyDefinition(policy, fields.definition);
  return record(call, () => ({ kind: "policy", policy, value, ...by }));
}

function deletePolicy(call: AdminCall): Promise<ChangeEntry> {
  const policy = requireRight(call, call.name);
  const { by } = readChange(call.body, {}, call.caller);
  return record(call, () => ({ kind: "policy", policy, value: null, ...by }));
}

function putOverride(call: AdminCall): Promise<ChangeEntry> {
  const policy = requireRight(call, call.name);
  const { by, fields } = readChange<OverrideBody>(call.body, OVERRIDE, call.caller);
  return record(call, () => {
    // Only now: another node may have added the policy a moment ago.
    const value = readOverrideDefinition(findPolicy(call, policy), fields, nowOf(call));
    return { kind: "override", policy, key: fields.key, value, ...by };
  });
}

function deleteOverride(call: AdminCall): Promise<ChangeEntry> {
  const policy = requireRight(call, call.name);
  const { by, fields } = readChange<{ key: string }>(call.body, KEY, call.caller);
  return record(call, () => ({ kind: "override", policy, key: fields.key, value: null, ...by }));
}

async function reset(call: AdminCall): Promise<ChangeEntry> {
  const { name: policy, node } = call;
  findPolicy(call, policy);
  const {
    by,
    fields: { key },
  } = readChange<{ key: string }>(call.body, KEY, call.caller);
  const { limits: before } = await explain(node, { policy, key, cost: 0 });
  // Recorded first, so that there is no reset without a record.
  const change = await record(call, () => ({
    kind: "reset",
    policy,
    key: countedKey(key),
    value: null,
    before,
    ...by,
  }));
  await node.limiter.reset({ policy, key }).catch(() => {
    throw new ProblemError(
      "store-unavailable",
      "The reset is recorded, but the store did not confirm it; repeat it.",
    );
  });
  return change;
}

function undo(call: AdminCall): Promise<ChangeEntry> {
  const { by } = readChange(call.body, {}, call.caller);
  return record(call, (log) => {
    const change = log.changes.find(({ id }) => id === call.name);
    if (change === undefined) {
      throw new ProblemError(
        "not-found",
        `No change has the id ${show(call.name)}; \`tidegate changes\` lists them.`,
      );
    }
    requireRight(call, change.policy);
    const edit = undoOf(log, change);
    return { ...edit, ...by, revision: by.revision ?? edit.revision };
  });
}

async function record(
  call: AdminCall,
  editOf: (log: ChangeLog) => Edit & Authorship,
): Promise<ChangeEntry> {
  const { changes, policies } = call.node.control;
  const next = await changes.update((log) => applyEdit(log, editOf(log), policies, nowOf(call)));
  return listChanges({ ...next, changes: next.changes.slice(-1) })[0]!;
}

function requireRight({ caller }: AdminCall, policy: string): string {
  if (caller.may("admin", policy)) return policy;
  throw new ProblemError("forbidden", `${caller.name} lacks the right "admin" for this policy.`);
}

function findPolicy(call: AdminCall, name: string) {
  const policy = call.node.control.policies.byName.get(requireRight(call, name));
  if (policy !== undefined) return policy.options;
  throw new ProblemError(
    "unknown-policy",
    unknownName("policy", name, "this service", policyNames(call)),
    "policy",
  );
}

function policyNames({ node, caller }: AdminCall): string[] {
  return [...node.control.policies.byName.keys()].filter((name) => caller.may("admin", name));
}

const nowOf = ({ node }: AdminCall) => toMs(node.timers.timestamp());
