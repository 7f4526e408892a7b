// settle and extend: the calls that change a reservation.

import { isCounted } from "../../decisions/decision.ts";
import { createFailOpen } from "../../decisions/store-failure.ts";
import type { CheckRequest, Cost, Held, Reservation, Settlement, Used } from "../../limiter.ts";
import { costOf, unitsOf } from "../../policy/limit-set.ts";
import {
  isList,
  requestError,
  requestsOf,
  validateCost,
  validateId,
  validateUnits,
} from "../../policy/request.ts";
import { type Awaitable, andThen } from "../../ports/awaitable.ts";
import type { CallPart, Group, Outcome } from "../../ports/store.ts";
import { reportCrossed } from "../../ports/telemetry.ts";
import type { CallContext } from "../call-context.ts";
import { runAll, splitIntoGroups } from "../lists/groups.ts";
import { buildListDecision } from "../lists/list-decision.ts";
import { createParts, type PartList } from "../requests/parts.ts";
import { type Resolved, rejectMisspelt } from "../requests/resolve-request.ts";

/** The fields of a reservation that stores need besides its parts. */
type HeldId = Pick<Held, "id" | "ttlMs"> & { readonly permitTtlMs?: number };

export function settle(context: CallContext, held: Held, used: Used): Awaitable<Settlement> {
  const list = heldList(context, held);
  validateUsed(list, used);
  // A permit may be held under a unit that is no longer in force.
  if (held.ttlMs !== 0) for (const request of list.requests) list.addOtherUnits(request);
  applyUsed(list, used);
  // The resender may call this again.
  const send = () =>
    andThen(change("settle", list, held), (outcomes) => {
      const settled = outcomes.some(({ done }) => done) || isUnlimited(list);
      const decision = buildListDecision(list);
      reportCrossed(list.context.telemetry, decision);
      return { ...decision, settled, pending: false };
    });
  return context.resender.settle(held, send, () => {
    for (const part of list.parts) part.decision = createFailOpen(part.policy, part.key, 0, 0);
    return buildListDecision(list);
  });
}

export function extend(context: CallContext, held: Held): Awaitable<boolean> {
  const list = heldList(context, held);
  if (list.isBlocked || isUnlimited(list)) return !list.isBlocked;
  // A request may hold nothing: in shadow mode, without a limit, or if its server did not answer.
  const isNeeded = ({ target, parts }: Resolved, index: number) => {
    const decision = (held as Partial<Reservation>).parts?.[index];
    return !target.fixed && !parts[0]!.policy.shadow && (!decision || holds({ decision }));
  };
  const needed = new Set(list.requests.filter(isNeeded).flatMap(({ parts }) => parts));
  return andThen(change("extend", list, held), (outcomes) => {
    const groups = splitIntoGroups(list.parts);
    return outcomes.every(
      ({ done }, index) =>
        done || !groups[index]!.some((part) => needed.has(part) && part.cost > 0),
    );
  });
}

function change(
  kind: "settle" | "extend",
  { parts }: PartList,
  { id, ttlMs, permitTtlMs = -1 }: HeldId,
): Awaitable<Outcome[]> {
  const hasNoRecord = ttlMs === permitTtlMs;
  const commandOf = (group: Group) => ({ kind, parts: group, id, hasNoRecord });
  if (parts.length === 0) return [];
  return runAll(parts, commandOf);
}

/** Validates a reservation, and returns its parts under the limits that are in force now. */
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
  const known = isList(requests) ? requests.map(current) : current(requests);
  return createParts(context, known, { withFixed: held.ttlMs !== 0 });
}

/** A key without a limit holds any reservation. */
function isUnlimited({ requests }: PartList): boolean {
  return requests.every(({ target }) => target.fixed?.allowed === true);
}

function validateUsed({ requests }: PartList, used: Used): void {
  if (!Array.isArray(used)) {
    if (used !== undefined) validateCost(used, "used");
    // One cost for several requests has the units of them all.
    if (requests.length === 1) rejectMisspelt(requests[0]!, used as Cost | undefined, "used");
    return;
  }
  if (used.length !== requests.length)
    throw requestError("used", `one cost, or a list of ${requests.length}`, used);
  for (const [index, cost] of used.entries()) {
    if (cost !== undefined) validateCost(cost, ["used", index]);
    rejectMisspelt(requests[index]!, cost, "used");
  }
}

/** Sets `used` in the parts whose true cost is given. */
function applyUsed({ requests }: PartList, used: Used): void {
  const sums = new Map<CallPart, number>();
  for (const [index, { request, parts }] of requests.entries()) {
    const cost: Cost | undefined = Array.isArray(used) ? used[index] : used;
    for (const part of parts) {
      const units = cost === undefined ? undefined : unitsOf(part.policy, cost);
      // Several requests may share the part. Those without a true cost keep their estimate.
      const sum = (sums.get(part) ?? 0) + (units ?? costOf(part.policy, request.cost));
      sums.set(part, sum);
      if (units === undefined && part.used === undefined) continue;
      validateUnits(sum, "used");
      part.used = sum;
    }
  }
}

/** Whether an allowed part was counted. */
export function holds({ decision }: Pick<CallPart, "decision">): boolean {
  return decision !== undefined && isCounted(decision) && !decision.shadow;
}
