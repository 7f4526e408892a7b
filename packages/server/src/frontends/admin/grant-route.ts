// Records a grant: extra units for one key until the end of its period. The log of changes keeps each grant under its
// own id, so grants add up, even if they were made on both sides of a partition.

import type { Limiter } from "tidegate";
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
import type { EditCall } from "./edits/record-change.ts";

const RANDOM_ID_BYTES = 6;

interface GrantFields {
  readonly key: string;
  readonly units: number;
  readonly id?: string;
  readonly limit?: string;
  readonly periodEnd?: string;
}

type GrantOptions = Omit<GrantFields, "key"> & { readonly id: string };

/**
 * The key, with any plan or limits with which it was last charged. Those may have another billing day than the limits
 * of the policy, and so decide when the grant ends.
 */
interface LastRequest {
  readonly policy: string;
  readonly key: string;
}

/** A repeated id changes nothing, and returns the last change of its grant. */
export async function addGrant(call: EditCall, fields: GrantFields): Promise<ChangeEntry> {
  const { key, id = drawBytes(RANDOM_ID_BYTES).toString("hex"), ...options } = fields;
  const { name: policy } = findPolicy(call, call.pathParameter);
  const lastPlanOrLimits = await rememberedChoice(call.node.limiter, { policy, key });
  const lastRequest = { policy, key, ...lastPlanOrLimits };

  const change = await recordGrant(call, lastRequest, { ...options, id });

  // The grant is saved, so the call must succeed even if the store fails now.
  const remaining = await readRemaining(call, lastRequest, id).catch(() => undefined);
  if (remaining === undefined) return change;
  return { ...change, remaining, summary: `${change.summary}; ${formatNumber(remaining)} left` };
}

/** Writes the grant to the log, unless its id is there already. */
async function recordGrant(
  call: EditCall,
  lastRequest: LastRequest,
  options: GrantOptions,
): Promise<ChangeEntry> {
  const { changes, policies } = call.node.control;
  const { policy, key } = lastRequest;
  const target = { kind: "grant", policy, key: countedKey(key), grantId: options.id } as const;

  await changes.update((log) => {
    const existing = log.latest(target);
    // A repeat is built too, although it is not stored, because this is what validates the request.
    const grant = buildGrant(call, lastRequest, options, existing);
    const edits = existing === undefined ? [{ ...target, value: grant, ...call.by }] : [];
    return toChanges(log, edits, policies, sharedNowMs(call));
  });
  return showChange(changes.log, changes.log.latest(target)!);
}

/**
 * Validates a grant against the key's limits, and fills in its limit and its end.
 * @param existing the last change with the same id, if the request is a repeat.
 */
function buildGrant(
  call: EditCall,
  lastRequest: LastRequest,
  options: GrantOptions,
  existing: Change | undefined,
) {
  const internals = contextOf(call.node.limiter);
  const earlier = existing === undefined ? undefined : toEarlierGrant(existing);

  // resolve() finds the limits of a request: first with the last plan or limits, then as the key is configured.
  const lastLimits = resolve(internals, lastRequest).target.limits;
  const configured = resolve(internals, { policy: lastRequest.policy, key: lastRequest.key });

  const at = sharedNowMs(call);
  return buildServiceGrant(internals, configured, { ...options, at }, { earlier, lastLimits });
}

/** The change that undoes a grant has that grant in `before`. */
function toEarlierGrant({ after, before, isSet }: Change) {
  return { ...((after ?? before) as Grant), isUndone: !isSet };
}

/** Returns the units left of the limit that a grant raises. After a downgrade, they can be fewer than the grant. */
async function readRemaining(
  { node }: EditCall,
  request: LastRequest,
  grantId: string,
): Promise<number | undefined> {
  const raisedName = findRaisedLimit(node.limiter, request, grantId);
  const { limits, source } = await explain(node, { policy: request.policy, key: request.key });

  // The numbers of a fallback are only those of this node.
  if (source === "fallback") return undefined;
  return limits.find(({ name }) => name === raisedName)?.remaining;
}

/** Returns the name of the limit that a grant raises now. */
function findRaisedLimit(
  limiter: Limiter,
  request: LastRequest,
  grantId: string,
): string | undefined {
  const { entries } = contextOf(limiter);
  const grant = entries.grants.of(request.policy, request.key).get(grantId);
  const { limits } = entries.target(entries.find(request.policy), request);
  if (grant === undefined) return undefined;
  return limits.names[findRaised(limits, grant, entries.clock.now())];
}
