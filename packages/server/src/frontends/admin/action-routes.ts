// Resets and unblocks a key. Each is recorded first, so that none happens without a record.

import type { ResetOptions } from "tidegate";
import { countedKey, show } from "tidegate/internal/options";
import { looksLikePattern, validateReset } from "tidegate/internal/service";
import { runAction } from "tidegate-control";
import { ProblemError } from "../../base/problem.ts";
import type { Edit } from "../../node/changes/edits.ts";
import { explain } from "../../node/reports/explain.ts";
import type { Explanation } from "../../node/resources.ts";
import { findPolicy, requirePermission } from "./admin-call.ts";
import { type EditCall, record, remove } from "./record-change.ts";

export async function reset(
  call: EditCall,
  { key, limit, previous }: { key: string } & ResetOptions,
) {
  const { policy, limits: before, blocked } = await explainKey(call, key);
  const { coordination } = call.node.control.policies.byName.get(policy)!;
  await validateReset(call.node.limiter, { policy, key }, { limit, previous }, coordination);
  const kind = limit === undefined ? "reset" : "reset-limit";
  const counts = limit === undefined ? "counts" : `count of ${show(limit)}`;
  const note = blocked && limit !== undefined ? "; the key stays blocked until you unblock it" : "";
  const summary = `${counts} cleared${previous ? ", with the previous total" : ""}${note}`;
  return recordAndRun(call, key, { kind, limit, previous, before, summary });
}

export async function unblock(call: EditCall, { key }: { key: string }) {
  let state = await explainKey(call, key);
  const { policy, override, revision } = state;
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
    state = await explainKey(call, key);
    if (!mayBeBlocked(state) || state.override?.blocked || looksLikePattern(key)) return removal;
  }
  const ended = mayBeBlocked(state) ? "block ended" : "any block ended; this node found none";
  const empty = state.limits.find(({ remaining }) => remaining === 0);
  const note = empty ? `; the limit ${show(empty.name)} is still used up` : "";
  return recordAndRun(call, key, { kind: "unblock", summary: ended + note });
}

/** The decision is unknown if only an application can read the key. */
function mayBeBlocked({ blocked, allowed }: Explanation): boolean {
  return blocked || allowed === undefined;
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
