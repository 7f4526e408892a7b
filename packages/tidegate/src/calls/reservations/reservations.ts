// reserve: takes units and permits, and holds them until they are settled. For costs that are known only later.

import { isPermits } from "../../algorithms/dispatch.ts";
import { findDeniedIndex } from "../../decisions/combine.ts";
import { isCounted } from "../../decisions/decision.ts";
import type { Limiter, Requests, Reservation, ReserveOptions } from "../../limiter.ts";
import { memoize } from "../../platform/memoize.ts";
import { type Policy, recordUs } from "../../policy/policy.ts";
import {
  type ReserveHints,
  rejectBareNumber,
  requestError,
  validateId,
  type WaiterHint,
} from "../../policy/request.ts";
import { type Awaitable, andThen } from "../../ports/awaitable.ts";
import { denies, hasOnlyPermits } from "../../ports/parts.ts";
import type { CallPart, TakeWaiter } from "../../ports/store.ts";
import { createSystemId } from "../../runtime/system.ts";
import { untilAborted } from "../abort.ts";
import type { CallContext } from "../call-context.ts";
import { peekParts } from "../key-calls.ts";
import { buildListDecision, lacksPermit, reportDecision } from "../lists/list-decision.ts";
import { take } from "../lists/take.ts";
import { createParts, type PartList } from "../requests/parts.ts";
import { findDenyingStep } from "../waiting/forecast.ts";
import { reserveQueuePositions, restMsOf } from "../waiting/queue-positions.ts";
import { measureRoom } from "../waiting/room.ts";
import type { WaiterAnswer } from "../waiting/waiter-answer.ts";
import { extend, holds, settle } from "./settlements.ts";

const DEFAULT_TTL_MS = 60_000;
const NOTHING_HELD = { ttlMs: 0, permitTtlMs: 0 };

/** A waiter that competes with no other limiter or queue, and so needs no position in the store. */
const ALONE: TakeWaiter = { id: "", waitedUs: 0, headStartUs: 0 };

/** The calls for reservations, with the hints that `Limiter` does not show. */
export interface Reservations extends Pick<Limiter, "settle" | "extend"> {
  reserve(
    requests: Requests,
    options?: ReserveOptions,
    hints?: ReserveHints,
  ): Promise<WaiterAnswer>;
}

/** Returns a policy whose denials start no block. A running block still holds. */
const withoutBlock = memoize((policy: Policy) => {
  if (policy.blockUs === 0) return policy;
  return { ...policy, blockUs: 0, identity: `${policy.identity} waits` };
});

export function createReservations(context: CallContext): Reservations {
  const release = (held: Reservation) =>
    held.ttlMs > 0 || held.permitTtlMs > 0 ? calls.settle(held, 0) : undefined;
  const calls: Reservations = {
    reserve: (requests, options, hints) =>
      context.calls.run<Reservation>("reserve", options, () => {
        const reserved = reserve(createParts(context, requests, hints), options, hints);
        const { id, signal } = options ?? {};
        if (signal === undefined || id !== undefined) return reserved;
        // After an abort, the caller never receives the new id, so only this call can end the reservation.
        const answer = Promise.resolve(reserved);
        untilAborted(answer, signal).catch(() => answer.then(release).catch(() => undefined));
        return answer;
      }),
    settle: (held, used, options) =>
      context.calls.run("settle", options, () => settle(context, held, used)),
    extend: (held, options) => context.calls.run("extend", options, () => extend(context, held)),
  };
  return calls;
}

function reserve(
  list: PartList,
  options?: ReserveOptions,
  hints?: ReserveHints,
): Awaitable<Reservation> {
  list.joinBlocks();
  const parts = list.isBlocked ? [] : list.parts;
  const waiter = hints?.waiter;
  const awaitsPermit = hints?.awaitsPermit && parts.some(({ policy }) => policy.hasPermits);
  const isBlockDue = awaitsPermit && parts.some(({ policy }) => policy.blockUs > 0);
  if (waiter || isBlockDue) for (const part of parts) part.policy = withoutBlock(part.policy);
  const fresh = options?.id === undefined;
  const given = fresh ? hints?.newId : options?.id;
  validateId(given);
  const id = given ?? createSystemId();
  if (waiter?.deniedBy !== undefined) return reportGivenUp(list, waiter, id);
  const permitUs = permitTtlUs(parts);
  const ttlUs = readTtl(options?.ttl, Math.max(DEFAULT_TTL_MS, permitUs / 1_000));
  // A permit is its own record.
  const record = parts.every(({ policy }) => hasOnlyPermits(policy))
    ? undefined
    : { id, ttlUs, fresh, holds: true };
  const permit = permitUs > 0 ? id : undefined;
  const taken = take(parts, {
    record,
    permit,
    freshPermit: given === undefined,
    isOnce: fresh,
    waiter:
      waiter &&
      (list.context.isShared || waiter.id ? reserveQueuePositions(list.requests, waiter) : ALONE),
  });
  return andThen(taken, (outcomes) => {
    const denied = awaitsPermit ? parts.filter(denies) : [];
    const requests = list.requests.map(({ request }) => ({ ...request }));
    if (denied.length > 0 && denied.every(lacksPermit))
      return { ...buildListDecision(list), id, requests, ...NOTHING_HELD, provisional: true };
    // Another limit has denied, so the request is decided again with its `blockFor`.
    if (denied.length > 0 && isBlockDue)
      return reserve(
        createParts(list.context, list.isList ? requests : requests[0]!, hints),
        options,
      ) as Reservation;
    // A waiter's slot is nearly due. If it slept for the rest, its timeout could end meanwhile, and waste the slot.
    for (const part of waiter ? parts : [])
      if (part.decision?.delayMs) part.decision = { ...part.decision, delayMs: 0 };
    // A list must keep its position at each key where it is the oldest.
    const rests = waiter && parts.some(denies) && parts.filter(denies).every(isBehind);
    const decision = reportDecision(list, waiter);
    if (waiter && !decision.allowed) {
      const step = findDenyingStep(list.requests[findDeniedIndex(decision)]!.parts, decision);
      const rest = rests && { restMs: restMsOf(waiter, decision, list.context.random) };
      return { ...decision, id, requests, ...NOTHING_HELD, ...step, ...rest };
    }
    const holding = decision.allowed ? parts.filter(holds) : [];
    const leftUs = outcomes.reduce(
      (min, { held }) => Math.min(min, held?.leftUs ?? min),
      permitTtlUs(holding),
    );
    const permitTtlMs = leftUs && Math.max(Math.floor(leftUs / 1_000), 1);
    const ttlMs = holding.length === 0 ? 0 : record === undefined ? permitTtlMs : ttlUs / 1_000;
    const reservation = { ...decision, id, requests, ttlMs, permitTtlMs };

    // A waiter without an id has a limiter to itself, which answers at once. Its queue gains nothing from the room.
    if (!waiter?.id) return reservation;
    return { ...reservation, room: list.requests.map(({ parts }) => measureRoom(parts)) };
  });
}

/** Reports the denial of a job that gave up behind others. It only reads, because a take could overtake them. */
async function reportGivenUp(list: PartList, waiter: WaiterHint, id: string): Promise<Reservation> {
  const { deniedBy, turnMs = 0 } = waiter;
  await peekParts(list.parts);
  const part =
    list.parts.find(({ policy }) => policy.limitNames.includes(deniedBy!)) ?? list.parts[0];
  if (part?.decision && isCounted(part.decision)) {
    const { limits, ...peeked } = part.decision;
    const { name = peeked.limitName, ...numbers } =
      limits?.find((limit) => limit.name === deniedBy) ?? {};
    const retryAfterMs = Math.min(Math.max(Math.ceil(turnMs), 1), Number.MAX_SAFE_INTEGER);
    part.decision = {
      ...peeked,
      ...numbers,
      limitName: name,
      allowed: false,
      delayMs: 0,
      retryAfterMs,
    };
  }
  const decision = reportDecision(list, waiter);
  const requests = list.requests.map(({ request }) => ({ ...request }));
  return { ...decision, id, requests, ...NOTHING_HELD };
}

const isBehind = ({ decision }: CallPart) => "isBehind" in decision!;

/** Returns the shortest ttl of the permits that parts take, in microseconds; 0 if they take none. */
function permitTtlUs(parts: readonly CallPart[]): number {
  let min = 0;
  for (const { policy, cost } of parts) {
    if (!policy.hasPermits || cost === 0) continue;
    for (const limit of policy.limits)
      if (isPermits(limit)) min = Math.min(min || limit.windowUs, limit.windowUs);
  }
  return min;
}

/** Reads a duration of a call, in microseconds. */
export function readTtl(ttl: unknown, standardMs: number, field = "ttl"): number {
  rejectBareNumber(field, ttl);

  try {
    return recordUs(field, ttl, standardMs);
  } catch {
    throw requestError(field, 'a duration such as "30s", of at most 1d', ttl);
  }
}
