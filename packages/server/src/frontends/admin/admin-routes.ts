// The routes under /admin/v1. A caller needs the permission `read` to see a policy, and `admin` to change it.
// `read` and `reset` are enough to reset a key, and to end a block that is no override.

import { requestError, validateName } from "tidegate/internal/options";
import {
  applyEdits,
  type Change,
  defineOverride,
  editsBetween,
  isPlanOnly,
  type PolicyDefinition,
} from "tidegate-control";
import { inSlices, mapSteps, toMs } from "tidegate-control/base";
import type { OutputOf, Schema } from "tidegate-schema";
import type { GenericSchema } from "valibot";
import { ProblemError } from "../../base/problem.ts";
import { readQuery } from "../../net/http/read-json.ts";
import { buildUndoEdit, findChange, showChange, toChanges } from "../../node/changes/edits.ts";
import { history } from "../../node/history-resources.ts";
import { overridesAt, pageOfChanges, pageOfOverrides } from "../../node/reports/pages.ts";
import { showOverride, showPolicy } from "../../node/reports/policy-list.ts";
import {
  type BatchResult,
  batchResult,
  type ChangeList,
  change,
  changeList,
  explanation,
  type OverridePage,
  overrideList,
  type PolicyList,
  policyList,
  serviceStatus,
} from "../../node/resources.ts";
import { reset, unblock } from "./action-routes.ts";
import { type AdminCall, findPolicy, nowOf, policyNames, requirePermission } from "./admin-call.ts";
import { planEdits, repeatable } from "./batch-edits.ts";
import { getExplanation } from "./explain-route.ts";
import { exportCsv, exportYaml } from "./export.ts";
import { addGrant } from "./grant-route.ts";
import { getHistory, historyQuery, readTime } from "./history-route.ts";
import {
  batchRequest,
  changeRequest,
  changesQuery,
  explainQuery,
  grantRequest,
  keyRequest,
  overrideRequest,
  overridesQuery,
  policiesQuery,
  policyRequest,
  readBody,
  readOverride,
  removalRequest,
  resetRequest,
} from "./request-bodies.ts";
import {
  type EditCall,
  record,
  recordOrAdvise,
  remove,
  updateAndRemember,
} from "./record-change.ts";
import { copyChanges, getStatus } from "./status-route.ts";

export interface AdminRoute {
  /** Its id in the OpenAPI document. */
  readonly name: string;
  readonly summary: string;
  readonly query?: GenericSchema;
  readonly body?: Schema;
  readonly response: GenericSchema;
  /** Maximum size of the body, if it is not the usual one. */
  readonly maxBytes?: number;
  /** The media type of an answer that is no JSON. */
  readonly fileType?: string;
  /** Returns an object for JSON, or the bytes of a file. */
  answer(call: AdminCall): Promise<object>;
}

const PAGE = 100;

/** By path and method. */
export const ADMIN_ROUTES: Readonly<Record<string, Readonly<Record<string, AdminRoute>>>> = {
  "/status": {
    GET: {
      name: "getStatus",
      summary: "Nodes, traffic and the keys that are limited now",
      response: serviceStatus,
      answer: getStatus,
    },
  },
  "/history": {
    GET: {
      name: "getHistory",
      summary: "The traffic, the top keys and the events of a time range",
      query: historyQuery,
      response: history,
      answer: getHistory,
    },
  },
  "/explain": {
    GET: {
      name: "explain",
      summary: "Why a key is denied or allowed; takes nothing",
      query: explainQuery,
      response: explanation,
      answer: getExplanation,
    },
  },
  "/policies": {
    GET: {
      name: "listPolicies",
      summary: "The policies in force; as YAML, with their overrides",
      fileType: "application/yaml",
      query: policiesQuery,
      response: policyList,
      answer: listPolicies,
    },
  },
  "/policies/{policy}": {
    PUT: edit(
      "Add a policy, or store its difference from the file or code. `base` is the definition that you edited",
      policyRequest,
      setPolicy,
    ),
    DELETE: edit(
      "Return to the policy in the file or the code, or remove it",
      changeRequest,
      revertPolicy,
    ),
  },
  "/policies/{policy}/overrides": {
    GET: {
      name: "listOverrides",
      summary: "The overrides in force, page by page",
      query: overridesQuery,
      response: overrideList,
      fileType: "text/csv",
      answer: listOverrides,
    },
    PATCH: {
      ...edit("Set and remove many overrides; safe to repeat", batchRequest, changeOverrides),
      response: batchResult,
      maxBytes: 2 ** 20,
    },
    PUT: edit(
      "Give a key other limits or a plan; or no limit, or a block",
      overrideRequest,
      setOverride,
    ),
    DELETE: edit("Remove an override that was set at run time", removalRequest, removeOverride),
  },
  "/policies/{policy}/grants": {
    POST: edit("Give a key extra units until the end of the period", grantRequest, addGrant),
  },
  "/policies/{policy}/reset": {
    POST: edit("Clear the counts of a key; cannot be undone", resetRequest, reset),
  },
  "/policies/{policy}/unblock": {
    POST: edit("End the block of a key, whatever began it; changes no count", keyRequest, unblock),
  },
  "/changes": {
    GET: {
      name: "listChanges",
      summary: "The recorded changes, page by page",
      query: changesQuery,
      response: changeList,
      answer: getChanges,
    },
  },
  "/changes/copy": {
    POST: {
      ...edit(
        "Copy this node's changes to a Redis that it does not recognise",
        changeRequest,
        copyChanges,
      ),
      response: serviceStatus,
    },
  },
  "/changes/{id}/undo": {
    POST: edit("Undo a change, by its number or its id", changeRequest, undo),
  },
};

type ChangeFields = OutputOf<typeof changeRequest> & { readonly keepCounts?: boolean };
type FieldsOf<S extends Schema> = Omit<OutputOf<S>, keyof ChangeFields>;

function edit<S extends Schema<ChangeFields>>(
  summary: string,
  body: S,
  apply: (call: EditCall, fields: FieldsOf<S>) => Promise<object>,
): AdminRoute {
  return {
    name: apply.name,
    summary,
    body,
    response: change,
    answer(call) {
      const caller = call.caller.name;
      const {
        reason,
        author = caller,
        revision,
        keepCounts,
        ...fields
      } = readBody(body, call.body);
      return apply(
        { ...call, keepCounts, by: { author, caller, reason, revision } },
        fields as FieldsOf<S>,
      );
    },
  };
}

async function listPolicies(call: AdminCall): Promise<PolicyList | Buffer> {
  const { control, timers } = call.node;
  const { policies } = control;
  const { revision } = policies;
  const names = policyNames(call);
  if (readQuery(policiesQuery, call.query).format !== "yaml")
    return { revision, policies: names.map((name) => showPolicy(policies, name)) };
  return inSlices(exportYaml(control, names, nowOf(call)), timers);
}

async function listOverrides(call: AdminCall): Promise<OverridePage | Buffer> {
  const { search = "", key, after, limit = PAGE, format } = readQuery(overridesQuery, call.query);
  const { control, timers } = call.node;
  const { revision } = control.policies;
  const policy = findPolicy(call, call.name);
  if (format === "csv") {
    if (new URLSearchParams(call.query).size > 1)
      throw requestError("format", "the only parameter if it is csv", call.query);
    return inSlices(exportCsv(control, call.name, nowOf(call)), timers);
  }
  const all =
    key === undefined ? overridesAt(policy, nowOf(call)) : [policy.overrides.get(key) ?? []].flat();
  const { items, total, hasMore } = await inSlices(
    pageOfOverrides(all, { search, after, limit }),
    timers,
  );
  const overrides = await inSlices(
    mapSteps(items, (override) => showOverride(control.policies, call.name, override)),
    timers,
  );
  return { revision, total, next: hasMore ? items.at(-1)!.key : undefined, overrides };
}

async function getChanges(call: AdminCall): Promise<ChangeList> {
  const { control, timers } = call.node;
  const { search = "", after: id, limit = PAGE, from, to } = readQuery(changesQuery, call.query);
  const fromMs = from === undefined ? 0 : readTime("from", from);
  const endMs = to === undefined ? Infinity : readTime("to", to);
  const { log } = control.changes;
  const { revision } = control.policies;
  const after = id === undefined ? undefined : log.find(id);
  if (id !== undefined && after === undefined)
    throw requestError("after", "the id of a change", id);
  const isShown = ({ policy, at }: Change) =>
    call.caller.may("read", policy) && toMs(at) >= fromMs && toMs(at) < endMs;
  const steps = pageOfChanges(log, isShown, { search, after, limit });
  const { items, total, hasMore } = await inSlices(steps, timers);
  return {
    revision,
    total,
    next: hasMore ? items.at(-1)!.id : undefined,
    changes: items.map((item) => showChange(log, item)),
  };
}

async function changeOverrides(
  call: EditCall,
  lists: FieldsOf<typeof batchRequest>,
): Promise<BatchResult> {
  const policy = requirePermission(call, call.name);
  const { policies } = call.node.control;
  const batch = { policy, ...lists, ...call.by };
  let conflicts: BatchResult["conflicts"][number][] = [];
  const stored = await updateAndRemember(call, repeatable(batch, policies), function* (log) {
    // The overrides of a removed policy can still be removed.
    if (lists.set?.length || ![...log.policies()].includes(policy)) findPolicy(call, policy);
    conflicts = [];
    const edits = yield* planEdits(batch, { log, policies }, nowOf(call), conflicts);
    return yield* toChanges(log, edits, policies, nowOf(call));
  });
  return { revision: policies.revision, changed: stored.length, conflicts };
}

function setPolicy(call: EditCall, { definition, base }: FieldsOf<typeof policyRequest>) {
  const policy = validateName("policy", requirePermission(call, call.name));
  const { policies } = call.node.control;
  return recordOrAdvise(call, () => {
    const current = policies.byName.get(policy)?.definition;
    const rebased = base && current && applyEdits(current, editsBetween(base, definition));
    if (rebased?.missing.length)
      throw new ProblemError(
        "conflict",
        "A limit that you edited no longer exists. Load the policy again.",
      );
    const wanted = rebased?.definition ?? definition;
    const written = policies.inFile(policy, undefined) as PolicyDefinition | null;
    return { kind: "policy", policy, value: written ? editsBetween(written, wanted) : wanted };
  });
}

function revertPolicy(call: EditCall) {
  const policy = requirePermission(call, call.name);
  return remove(call, { kind: "policy", policy });
}

function setOverride(call: EditCall, fields: FieldsOf<typeof overrideRequest>) {
  const policy = requirePermission(call, call.name);
  return recordOrAdvise(call, () => {
    // Only now: another node may have added the policy a moment ago.
    const { definition, overrides } = findPolicy(call, policy);
    const value = defineOverride(overrides.pin(readOverride(definition, fields, nowOf(call))));
    return { kind: isPlanOnly(value) ? "plan" : "override", policy, key: fields.key, value };
  });
}

function removeOverride(call: EditCall, { key, plan }: FieldsOf<typeof removalRequest>) {
  const policy = requirePermission(call, call.name);
  return remove(call, { kind: plan ? "plan" : "override", policy, key });
}

function undo(call: EditCall) {
  return record(call, (log) => {
    const found = findChange(log, call.name, (policy) => call.caller.may("read", policy));
    requirePermission(call, found.policy);
    return buildUndoEdit(log, found, call.node.control.policies);
  });
}
