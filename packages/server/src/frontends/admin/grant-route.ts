// Records a grant: extra units for one key until the end of its period. The log of changes keeps each grant under its
// own id, so grants add up, even if they were made on both sides of a partition.

import { countedKey, formatNumber } from "tidegate/internal/options";
import {
  buildServiceGrant,
  contextOf,
  findRaised,
  type Grant,
  rememberedChoice,
  resolve,
} from "tidegate/internal/service";
import type { Change } from "tidegate-control";
import { drawBytes } from "tidegate-control/base";
import { toChanges } from "../../node/changes/edits.ts";
import { showChange } from "../../node/changes/past-changes.ts";
import { explain } from "../../node/reports/explain.ts";
import type { ChangeEntry } from "../../node/resources.ts";
import { findPolicy, sharedNowMs } from "./admin-call.ts";
import type { EditCall } from "./record-change.ts";

const RANDOM_ID_BYTES = 6;

interface GrantFields {
  readonly key: string;
  readonly units: number;
  readonly id?: string;
  readonly limit?: string;
  readonly periodEnd?: string;
}

/** A repeated id changes nothing, and returns the last change of its grant. */
export async function addGrant(call: EditCall, fields: GrantFields): Promise<ChangeEntry> {
  const { key, id = drawBytes(RANDOM_ID_BYTES).toString("hex"), ...options } = fields;
  const { name: policy } = findPolicy(call, call.pathParameter);
  const { limiter, control } = call.node;
  const { changes, policies } = control;
  const context = contextOf(limiter);
  const target = { kind: "grant", policy, key: countedKey(key), grantId: id } as const;

  // The plan or limits with which the key was last charged may have another billing day than those of the policy.
  const lastRequest = { policy, key, ...(await rememberedChoice(limiter, { policy, key })) };

  await changes.update((log) => {
    const existing = log.latest(target);
    const history = {
      earlier: existing === undefined ? undefined : toEarlierGrant(existing),
      lastLimits: resolve(context, lastRequest).target.limits,
    };

    // A repeat is built too, although it is not stored, because this is what validates the request.
    const resolved = resolve(context, { policy, key });
    const value = buildServiceGrant(
      context,
      resolved,
      { ...options, id, at: sharedNowMs(call) },
      history,
    );
    const edits = existing === undefined ? [{ ...target, value, ...call.by }] : [];
    return toChanges(log, edits, policies, sharedNowMs(call));
  });
  const change = showChange(changes.log, changes.log.latest(target)!);

  // The grant is saved, so the call must succeed even if the store fails now.
  const remaining = await readRemaining(call, lastRequest, id).catch(() => undefined);
  if (remaining === undefined) return change;
  return { ...change, remaining, summary: `${change.summary}; ${formatNumber(remaining)} left` };
}

/** The change that undoes a grant has that grant in `before`. */
function toEarlierGrant({ after, before, isSet }: Change) {
  return { ...((after ?? before) as Grant), isUndone: !isSet };
}

/** Returns the units left of the limit that a grant raises. After a downgrade, they can be fewer than the grant. */
async function readRemaining(
  { node }: EditCall,
  request: { policy: string; key: string },
  grantId: string,
): Promise<number | undefined> {
  const { policy, key } = request;
  const { entries } = contextOf(node.limiter);
  const grant = entries.grants.of(policy, key).get(grantId);
  const keyLimits = entries.target(entries.find(policy), request).limits;
  const raisedName = grant
    ? keyLimits.names[findRaised(keyLimits, grant, entries.clock.now())]
    : undefined;

  const { limits, source } = await explain(node, { policy, key });
  // The numbers of a fallback are only those of this node.
  if (source === "fallback") return undefined;
  return limits.find(({ name }) => name === raisedName)?.remaining;
}
