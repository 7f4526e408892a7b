// reserve, settle and extend: for permits, and for costs that are known only later.

import { isPermits } from "../algorithms/dispatch.ts";
import { createFailOpen, isCounted } from "../decision.ts";
import type {
  CheckRequest,
  Cost,
  Held,
  Limiter,
  Requests,
  Reservation,
  ReserveOptions,
  Settlement,
  SettleOptions,
  Used,
} from "../limiter.ts";
import { costOf, unitsOf } from "../policy/limit-set.ts";
import { memoize } from "../policy/memoize.ts";
import { type Policy, recordUs } from "../policy/policy.ts";
import {
  type ReserveHints,
  requestError,
  requestsOf,
  validateCallOptions,
  validateCost,
  validateId,
  validateUnits,
} from "../policy/request.ts";
import { hasOnlyPermits } from "../ports/parts.ts";
import { type HeldCommand, KEEP, type Outcome } from "../ports/store.ts";
import { createSystemId } from "../runtime/system.ts";
import { createAnswer, validateSettleOptions } from "./adapting.ts";
import {
  abortable,
  type CallContext,
  type Eventual,
  onceThere,
  untilAborted,
} from "./call-context.ts";
import { type CallPart, PartList, type Resolved, refuseMisspelt } from "./parts.ts";
import { groupsOf, inGroups, runAll, take } from "./take.ts";

const DEFAULT_TTL_MS = 60_000;

/** The calls for reservations, with the hints that `Limiter` does not show. */
export interface Reservations extends Pick<Limiter, "settle" | "extend"> {
  reserve(requests: Requests, options?: ReserveOptions, hints?: ReserveHints): Promise<Reservation>;
}

/** Returns a policy whose denials start no block. A running block still holds. */
const withoutBlock = memoize((policy: Policy) => {
  if (policy.blockUs === 0) return policy;
  return { ...policy, blockUs: 0, identity: `${policy.identity} waits` };
});

export function createReservations(context: CallContext): Reservations {
  const calls: Reservations = {
    reserve(requests, options, hints) {
      const { id, signal } = options ?? {};
      if (signal === undefined || signal.aborted)
        return abortable(signal, () => reserve(context, requests, options, hints));
      const reserved = abortable(undefined, () => reserve(context, requests, options, hints));
      return untilAborted(reserved, signal).catch((error) => {
        // The caller never receives the new id, so only this call can end the reservation.
        if (id === undefined)
          reserved
            .then((held) => (held.ttlMs > 0 ? calls.settle(held, 0) : undefined))
            .catch(() => undefined);
        throw error;
      });
    },
    settle: (held, used, options) =>
      abortable(options?.signal, () => settle(context, held, used, options)),
    extend: (held, options) => abortable(options?.signal, () => extend(context, held)),
  };
  return calls;
}

function reserve(
  context: CallContext,
  requests: Requests,
  options?: ReserveOptions,
  hints?: ReserveHints,
) {
  validateCallOptions("reserve", options);
  const list = new PartList(context, requests).joinBlocks();
  const parts = list.isBlocked ? [] : list.parts;
  if (hints?.willRetry) for (const part of parts) part.policy = withoutBlock(part.policy);
  const fresh = options?.id === undefined;
  const given = fresh ? hints?.newId : options?.id;
  validateId(given);
  const id = given ?? createSystemId();
  const permitUs = permitTtlUs(parts);
  const ttlUs = readTtl(options?.ttl, Math.max(DEFAULT_TTL_MS, permitUs / 1_000));
  // A permit is its own record.
  const record = parts.every(({ policy }) => hasOnlyPermits(policy))
    ? undefined
    : { id, ttlUs, fresh };
  const permit = permitUs > 0 ? id : undefined;
  const taken = take(parts, { record, permit, freshPermit: given === undefined, isOnce: fresh });
  return onceThere(taken, (outcomes) => {
    const decision = list.reported();
    const holding = decision.allowed ? parts.filter(holds) : [];
    // The wait for a turn is no latency of the backend.
    for (const part of decision.delayMs > 0 ? holding : []) {
      const delayUs = 1_000 * decision.delayMs;
      if (part.policy.isAdaptive) part.store.run({ kind: "extend", parts: [part], id, delayUs });
    }
    const leftUs = outcomes.reduce(
      (least, { held }) => Math.min(least, held?.leftUs ?? least),
      permitTtlUs(holding),
    );
    const permitTtlMs = leftUs && Math.max(Math.floor(leftUs / 1_000), 1);
    const ttlMs = holding.length === 0 ? 0 : record === undefined ? permitTtlMs : ttlUs / 1_000;
    return {
      ...decision,
      id,
      requests: list.requests.map(({ request }) => request),
      ttlMs,
      permitTtlMs,
    };
  });
}

function settle(
  context: CallContext,
  held: Held,
  used: Used,
  options?: SettleOptions,
): Eventual<Settlement> {
  validateSettleOptions(options);
  const list = heldList(context, held);
  const { parts } = list;
  // A permit may be held under a unit that is no longer in force.
  if (held.ttlMs !== 0) for (const one of list.requests) list.addOtherUnits(one, KEEP);
  const adapting = parts.some(({ policy }) => policy.isAdaptive)
    ? createAnswer(context, held, parts, { ...options, used })
    : undefined;
  applyUsed(list, used);
  const send = () => {
    const changed = change("settle", parts, held, adapting?.answer);
    adapting?.check();
    return onceThere(changed, (outcomes) => ({
      ...list.decision(),
      settled: outcomes.some(({ done }) => done) || isUnlimited(list),
      pending: false,
    }));
  };
  return context.resender.settle(held, send, () => {
    for (const part of parts) part.decision = createFailOpen(part.policy, part.key, 0, 0);
    return list.decision();
  });
}

function extend(context: CallContext, held: Held): Eventual<boolean> {
  const list = heldList(context, held);
  if (list.isBlocked || isUnlimited(list)) return !list.isBlocked;
  // A request may hold nothing: in shadow mode, without a limit, or if its server did not answer.
  const isNeeded = ({ target, parts }: Resolved, index: number) => {
    const decision = (held as Partial<Reservation>).parts?.[index];
    return !target.fixed && !parts[0]!.policy.shadow && (!decision || holds({ decision }));
  };
  const needed = new Set(list.requests.filter(isNeeded).flatMap(({ parts }) => parts));
  return onceThere(change("extend", list.parts, held), (outcomes) => {
    const groups = groupsOf(list.parts);
    return outcomes.every(
      ({ done }, index) =>
        done || !groups[index]!.some((part) => needed.has(part) && part.cost > 0),
    );
  });
}

function change(
  kind: "settle" | "extend",
  parts: readonly CallPart[],
  { id, ttlMs, permitTtlMs = -1 }: Held & { readonly permitTtlMs?: number },
  answer?: HeldCommand["answer"],
): Eventual<Outcome[]> {
  const hasNoRecord = ttlMs === permitTtlMs;
  return inGroups(parts, (groups) =>
    runAll(groups, (own) => ({ kind, parts: own, id, hasNoRecord, answer })),
  );
}

function heldList(context: CallContext, held: Held): PartList {
  if (typeof held !== "object" || held === null)
    throw requestError("request", "a reservation, or its id with its request", held);
  if (held.id === undefined) throw requestError("id", "the id of the reservation", held.id);
  validateId(held.id);
  // Since the units were taken, a reload may have removed a plan, and an override may have begun.
  const current = (request: CheckRequest) =>
    typeof request?.plan !== "string" || context.entryOf(request.policy).plans.has(request.plan)
      ? request
      : { ...request, plan: undefined };
  const requests = requestsOf(held);
  const known = Array.isArray(requests) ? requests.map(current) : current(requests as CheckRequest);
  return new PartList(context, known, held.ttlMs !== 0);
}

/** A key without a limit holds any reservation. */
function isUnlimited({ requests }: PartList): boolean {
  return requests.every(({ target }) => target.fixed?.allowed === true);
}

/** Replaces the estimates of the parts by the true costs, or by KEEP. */
function applyUsed({ requests, parts }: PartList, used: Used): void {
  const isList = Array.isArray(used);
  if (isList && used.length !== requests.length)
    throw requestError("used", `one cost, or a list of ${requests.length}`, used);
  const changed: CallPart[] = [];
  for (const [index, resolved] of requests.entries()) {
    const cost: Cost | undefined = isList ? used[index] : (used as Cost | undefined);
    if (cost === undefined) continue;
    validateCost(cost, isList ? ["used", index] : "used");
    // One cost for several requests has the units of them all.
    if (isList || requests.length === 1) refuseMisspelt(resolved, cost, "used");
    for (const part of resolved.parts) {
      const units = unitsOf(part.policy, cost);
      if (units === undefined || part.policy.isAdaptive) continue;
      // Several requests may share the part.
      part.cost += units - costOf(part.policy, resolved.request.cost);
      validateUnits(part.cost, "used");
      changed.push(part);
    }
  }
  for (const part of parts) if (!changed.includes(part)) part.cost = KEEP;
}

/** Whether an admitted part was counted. */
function holds({ decision }: Pick<CallPart, "decision">): boolean {
  return decision !== undefined && isCounted(decision) && !decision.shadow;
}

/** Returns the shortest ttl of the permits that parts take, in microseconds; 0 if they take none. */
function permitTtlUs(parts: readonly CallPart[]): number {
  let least = 0;
  for (const { policy, cost } of parts) {
    if (!policy.hasPermits || cost === 0) continue;
    for (const limit of policy.limits)
      if (isPermits(limit)) least = Math.min(least || limit.windowUs, limit.windowUs);
  }
  return least;
}

/** The last duration that was read. Most calls have the same. */
let lastTtl = { ttl: "1s", us: 1_000_000 };

/** Reads a duration of a call, in microseconds. */
export function readTtl(ttl: unknown, standardMs: number, field = "ttl"): number {
  try {
    if (typeof ttl !== "string") return recordUs(field, ttl, standardMs);
    if (ttl !== lastTtl.ttl) lastTtl = { ttl, us: recordUs(field, ttl, standardMs) };
    return lastTtl.us;
  } catch {
    throw requestError(field, 'a duration such as "30s", of at most 1d', ttl);
  }
}
