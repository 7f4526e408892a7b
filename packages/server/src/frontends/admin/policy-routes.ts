// The routes that list and edit policies and their overrides. The path parameter is the name of the policy.
//
// An edit is built in a callback, which runs when the node has caught up with the log of changes. So the policy is
// looked up there and not before: another node may have added or changed it a moment ago.

import type { OverrideOptions } from "tidegate";
import { requestError, validateName } from "tidegate/internal/options";
import {
  applyEdits,
  defineOverride,
  editsBetween,
  isPlanOnly,
  type LivePolicy,
  type PolicyDefinition,
} from "tidegate-control";
import { inSlices, mapSteps } from "tidegate-control/base";
import type { InferOutput } from "valibot";
import { ProblemError } from "../../base/problem.ts";
import { readQuery } from "../../net/http/read-json.ts";
import { toChanges } from "../../node/changes/edits.ts";
import { overridesAt, pageOfOverrides } from "../../node/reports/pages.ts";
import { showOverride, showPolicy } from "../../node/reports/policy-list.ts";
import type { BatchResult, ChangeEntry, OverridePage, PolicyList } from "../../node/resources.ts";
import {
  type AdminCall,
  findPolicy,
  listReadablePolicies,
  requirePermission,
  sharedNowMs,
} from "./admin-call.ts";
import { type Batch, diffBatch, repeatableBatch } from "./batch-edits.ts";
import { exportCsv, exportYaml } from "./export.ts";
import { DEFAULT_PAGE_SIZE, overridesQuery, policiesQuery } from "./queries.ts";
import {
  type EditCall,
  recordOrSuggestFile,
  recordRemoval,
  recordRepeatable,
} from "./record-change.ts";
import { readOverride } from "./request-bodies.ts";

export async function listPolicies(call: AdminCall): Promise<PolicyList | Buffer> {
  const { control, timers } = call.node;
  const { policies } = control;
  const { format } = readQuery(policiesQuery, call.query);
  const names = listReadablePolicies(call);

  if (format === "yaml") return inSlices(exportYaml(control, names, sharedNowMs(call)), timers);
  return { revision: policies.revision, policies: names.map((name) => showPolicy(policies, name)) };
}

/** @param base the definition that the author has edited. With it, other changes made since then are kept. */
export function setPolicy(
  call: EditCall,
  { definition, base }: { definition: PolicyDefinition; base?: PolicyDefinition },
): Promise<ChangeEntry> {
  const policy = call.pathParameter;
  requirePermission(call, policy);
  validateName("policy", policy);
  const { policies } = call.node.control;

  return recordOrSuggestFile(call, () => {
    const current = policies.byName.get(policy)?.definition;
    const wanted = base && current ? rebase(definition, { base, current }) : definition;

    // For a policy of the file, only the difference is stored, so that other edits of the file still take effect.
    const inFile = policies.inFile(policy, undefined) as PolicyDefinition | null;
    return { kind: "policy", policy, value: inFile ? editsBetween(inFile, wanted) : wanted };
  });
}

/** Applies the difference between `base` and `edited` to the current definition. */
function rebase(
  edited: PolicyDefinition,
  { base, current }: Record<"base" | "current", PolicyDefinition>,
): PolicyDefinition {
  const { definition, missing } = applyEdits(current, editsBetween(base, edited));
  if (missing.length === 0) return definition;
  throw new ProblemError(
    "conflict",
    "A limit that you edited no longer exists. Load the policy again.",
  );
}

export function revertPolicy(call: EditCall): Promise<ChangeEntry> {
  const policy = call.pathParameter;
  requirePermission(call, policy);
  return recordRemoval(call, { kind: "policy", policy });
}

export async function listOverrides(call: AdminCall): Promise<OverridePage | Buffer> {
  const { format, ...selection } = readQuery(overridesQuery, call.query);
  const policy = findPolicy(call, call.pathParameter);
  return format === "csv" ? exportOverrides(call) : findOverrides(call, policy, selection);
}

function exportOverrides(call: AdminCall): Promise<Buffer> {
  if (new URLSearchParams(call.query).size > 1) {
    throw requestError("format", "the only parameter if it is csv", call.query);
  }
  const { control, timers } = call.node;
  return inSlices(exportCsv(control, call.pathParameter, sharedNowMs(call)), timers);
}

async function findOverrides(
  call: AdminCall,
  policy: LivePolicy,
  {
    search = "",
    key,
    after,
    limit = DEFAULT_PAGE_SIZE,
  }: Omit<InferOutput<typeof overridesQuery>, "format">,
): Promise<OverridePage> {
  const { control, timers } = call.node;
  const { revision } = control.policies;

  // A policy may have 100,000 overrides, so the work is done in slices that let checks run in between.
  const candidates =
    key === undefined
      ? overridesAt(policy, sharedNowMs(call))
      : [policy.overrides.get(key)].filter((override) => override !== undefined);
  const { items, total, hasMore } = await inSlices(
    pageOfOverrides(candidates, { search, after, limit }),
    timers,
  );
  const overrides = await inSlices(
    mapSteps(items, (override) => showOverride(control.policies, policy.name, override)),
    timers,
  );
  return { revision, total, next: hasMore ? items.at(-1)?.key : undefined, overrides };
}

export function setOverride(
  call: EditCall,
  fields: OverrideOptions & { for?: number },
): Promise<ChangeEntry> {
  const policy = call.pathParameter;
  requirePermission(call, policy);

  return recordOrSuggestFile(call, () => {
    const { definition, overrides } = findPolicy(call, policy);
    const override = readOverride(definition, fields, sharedNowMs(call));
    const value = defineOverride(overrides.pin(override));
    return { kind: isPlanOnly(value) ? "plan" : "override", policy, key: fields.key, value };
  });
}

export function removeOverride(
  call: EditCall,
  { key, plan }: { key: string; plan?: boolean },
): Promise<ChangeEntry> {
  const policy = call.pathParameter;
  requirePermission(call, policy);
  return recordRemoval(call, { kind: plan ? "plan" : "override", policy, key });
}

export async function changeOverrides(
  call: EditCall,
  lists: Pick<Batch, "set" | "remove">,
): Promise<BatchResult> {
  const policy = call.pathParameter;
  requirePermission(call, policy);
  const { policies } = call.node.control;
  const batch = { policy, ...lists, ...call.by };

  // The callback may run more than once. The conflicts are those of its last run.
  let conflicts: BatchResult["conflicts"] = [];
  const stored = await recordRepeatable(call, repeatableBatch(batch, policies), function* (log) {
    // The policy must exist, except that the overrides of a removed one can still be removed.
    const isCleanup = !lists.set?.length && [...log.policies()].includes(policy);
    if (!isCleanup) findPolicy(call, policy);

    const diff = yield* diffBatch(batch, { log, policies, nowMs: sharedNowMs(call) });
    conflicts = diff.conflicts;
    return yield* toChanges(log, diff.edits, policies, sharedNowMs(call));
  });
  return { revision: policies.revision, changed: stored.length, conflicts };
}
