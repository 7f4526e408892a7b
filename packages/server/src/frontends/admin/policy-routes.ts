// The routes that list, set and revert policies. The path parameter is the name of the policy.

import { validateName } from "tidegate/internal/options";
import {
  applyEdits,
  editsBetween,
  type LivePolicies,
  type PolicyDefinition,
} from "tidegate-control";
import { inSlices } from "tidegate-control/base";
import { ProblemError } from "../../base/problem.ts";
import { readQuery } from "../../net/http/read-json.ts";
import { showPolicy } from "../../node/reports/policy-list.ts";
import type { ChangeEntry, PolicyList } from "../../node/resources.ts";
import {
  type AdminCall,
  listReadablePolicies,
  requirePermission,
  sharedNowMs,
} from "./admin-call.ts";
import { recordOrSuggestFile } from "./edits/file-remedy.ts";
import type { EditCall } from "./edits/record-change.ts";
import { recordPolicyRemoval } from "./edits/repeatable-edits.ts";
import { exportYaml } from "./export.ts";
import { policiesQuery } from "./queries.ts";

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

  // The callback runs when this node has caught up with the changes of the others, so it sees the latest definition.
  return recordOrSuggestFile(call, () => {
    const current = policies.byName.get(policy)?.definition;
    const wanted = base && current ? rebase(definition, { base, current }) : definition;

    return { kind: "policy", policy, value: toStoredValue(policies, policy, wanted) };
  });
}

/**
 * A policy that the file lacks is stored as a whole definition. For a policy of the file, only a list of edits is
 * stored, so that later changes of its other fields in the file still take effect.
 */
function toStoredValue(policies: LivePolicies, policy: string, wanted: PolicyDefinition) {
  // Without a key, inFile() returns the policy itself instead of one of its overrides.
  const fileDefinition = policies.inFile(policy, undefined) as PolicyDefinition | null;
  return fileDefinition ? editsBetween(fileDefinition, wanted) : wanted;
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
  return recordPolicyRemoval(call, policy);
}
