// Records a grant. Each has a target of its own in the log, so grants add up, also across a partition.

import { countedKey, formatNumber } from "tidegate/internal/options";
import {
  buildServiceGrant,
  contextOf,
  findRaised,
  type Grant,
  rememberedChoice,
  resolve,
} from "tidegate/internal/service";
import { drawBytes } from "tidegate-control/base";
import { showChange, toChanges } from "../../node/changes/edits.ts";
import { explain } from "../../node/reports/explain.ts";
import type { ChangeEntry } from "../../node/resources.ts";
import { findPolicy, nowOf } from "./admin-call.ts";
import type { EditCall } from "./record-change.ts";

/** A repeated id changes nothing, and returns the last change of its grant. */
export async function addGrant(
  call: EditCall,
  {
    key,
    id = drawBytes(6).toString("hex"),
    ...options
  }: { key: string; units: number; id?: string; limit?: string; periodEnd?: string },
): Promise<ChangeEntry> {
  const { name: policy } = findPolicy(call, call.name);
  const { limiter, control } = call.node;
  const { changes, policies } = control;
  // The key's own limits may have another billing day than those of the policy.
  const request = { policy, key, ...(await rememberedChoice(limiter, { policy, key })) };
  const target = { kind: "grant", policy, key: countedKey(key), grantId: id } as const;
  const context = contextOf(limiter);
  await changes.update((log) => {
    const last = log.latest(target);
    const earlier = last && { ...((last.after ?? last.before) as Grant), isUndone: !last.isSet };
    const lastLimits = resolve(context, request).target.limits;
    const history = { earlier, lastLimits };
    const resolved = resolve(context, { policy, key });
    const value = buildServiceGrant(
      context,
      resolved,
      { ...options, id, at: nowOf(call) },
      history,
    );
    return toChanges(log, last ? [] : [{ ...target, value, ...call.by }], policies, nowOf(call));
  });
  const change = showChange(changes.log, changes.log.latest(target)!);
  // The grant is saved, so the call must succeed even if the store fails now.
  const remaining = await readRemaining(call, request, id).catch(() => undefined);
  if (remaining === undefined) return change;
  return { ...change, remaining, summary: `${change.summary}; ${formatNumber(remaining)} left` };
}

/** Returns the units left of the raised limit. After a downgrade, they can be fewer than the grant. */
async function readRemaining(
  { node }: EditCall,
  request: { policy: string; key: string },
  id: string,
) {
  const { entries } = contextOf(node.limiter);
  const grant = entries.grants.of(request.policy, request.key).get(id);
  const set = entries.target(entries.find(request.policy), request).limits;
  const raised = grant && set.names[findRaised(set, grant, entries.clock.now())];
  const { limits, source } = await explain(node, { policy: request.policy, key: request.key });
  return source === "fallback" ? undefined : limits.find(({ name }) => name === raised)?.remaining;
}
