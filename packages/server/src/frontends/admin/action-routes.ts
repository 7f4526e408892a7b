// Resets and unblocks a key. Each is recorded first, so that none happens without a record.

import type { ResetOptions } from "tidegate";
import { countedKey, show } from "tidegate/internal/options";
import { validateReset } from "tidegate/internal/service";
import { runAction } from "tidegate-control";
import { ProblemError } from "../../base/problem.ts";
import type { Edit } from "../../node/changes/edits.ts";
import { explain } from "../../node/insight/explain.ts";
import { findPolicy, requirePermission } from "./admin-call.ts";
import { type EditCall, record, remove } from "./record-change.ts";

export async function reset(
  call: EditCall,
  { key, limit, previous }: { key: string } & ResetOptions,
) {
  const { policy, limits: before } = await explainKey(call, key);
  const { coordination } = call.node.control.policies.byName.get(policy)!;
  await validateReset(call.node.limiter, { policy, key }, { limit, previous }, coordination);
  const kind = limit === undefined ? "reset" : "reset-limit";
  const counts = limit === undefined ? "counts" : `count of ${show(limit)}`;
  const summary = `${counts} cleared${previous ? ", with the previous total" : ""}`;
  return recordAndRun(call, key, { kind, limit, previous, before, summary });
}

export async function unblock(call: EditCall, { key }: { key: string }) {
  const { policy, override, limitName, revision } = await explainKey(call, key);
  if (override?.blocked) {
    requirePermission(call, policy);
    if (override.key !== key)
      throw new ProblemError(
        "conflict",
        `This key is blocked as ${show(override.key)}; pass that to end the block.`,
      );
    // Nothing but a block is removed, so the caller needs no revision.
    const by = { ...call.by, revision: call.by.revision ?? revision };
    const removal = await remove({ ...call, by }, { kind: "override", policy, key });
    // The override may have hidden another block.
    const below = await explainKey(call, key);
    if (below.limitName !== "blocked" || below.override?.blocked) return removal;
  }
  const isFree = limitName !== undefined && limitName !== "blocked";
  const summary = isFree ? "any block ended; this node found none" : "block ended";
  return recordAndRun(call, key, { kind: "unblock", summary });
}

function explainKey(call: EditCall, key: string) {
  const { name: policy, node } = call;
  if (!call.caller.may("admin", policy))
    requirePermission({ ...call, permission: "reset" }, policy);
  findPolicy({ ...call, permission: "read" }, policy);
  return explain(node, { policy, key, cost: 0 });
}

async function recordAndRun(call: EditCall, key: string, fields: Omit<Edit, "policy" | "value">) {
  const edit = { ...fields, policy: call.name, key, value: null };
  const recorded = await record(call, () => ({ ...edit, key: countedKey(key) }));
  await runAction(call.node.limiter, edit).catch(() => {
    const detail = `The ${edit.kind} is recorded, but the store did not confirm it; try again.`;
    throw new ProblemError("store-unavailable", detail);
  });
  return recorded;
}
