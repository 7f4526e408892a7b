// Records a grant. Each has a target of its own in the log, so grants add up, also across a partition.

import { countedKey } from "tidegate/internal/options";
import {
  contextOf,
  type Grant,
  readGrant,
  rememberedChoice,
  resolve,
} from "tidegate/internal/service";
import { drawBytes } from "tidegate-control/base";
import { showChange, toChanges } from "../../node/changes/edits.ts";
import type { ChangeEntry } from "../../node/resources.ts";
import { findPolicy, nowOf } from "./admin-call.ts";
import type { EditCall } from "./record-change.ts";

/** A repeated id changes nothing, and returns the last change of its grant. That may be an undo. */
export async function addGrant(
  call: EditCall,
  {
    key,
    id = drawBytes(6).toString("hex"),
    ...options
  }: { key: string; units: number; id?: string; limit?: string },
): Promise<ChangeEntry> {
  const { name: policy } = findPolicy(call, call.name);
  const { limiter, control } = call.node;
  const { changes, policies } = control;
  // The key's own limits may have another billing day than those of the policy.
  const request = { policy, key, ...(await rememberedChoice(limiter, { policy, key })) };
  const target = { kind: "grant", policy, key: countedKey(key), grantId: id } as const;
  await changes.update((log) => {
    const last = log.latest(target);
    const earlier = (last?.after ?? last?.before ?? undefined) as Grant | undefined;
    const context = contextOf(limiter);
    const resolved = resolve(context, request);
    const value = readGrant(context, resolved, { ...options, id, at: nowOf(call) }, earlier);
    return toChanges(log, last ? [] : [{ ...target, value, ...call.by }], policies, nowOf(call));
  });
  return showChange(changes.log, changes.log.latest(target)!);
}
