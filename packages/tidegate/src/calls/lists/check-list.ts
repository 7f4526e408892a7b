// The general path of a check: for lists, for costs by unit, for plans and overrides, and for options such as `id`.
//
// The requests become parts: one counter for each policy, unit and key. The stores decide the parts and leave the
// decisions in them, and list-decision.ts combines those into one.

import type { Decision } from "../../decisions/decision.ts";
import type { CheckOptions, Requests } from "../../limiter.ts";
import type { QueueHints } from "../../policy/hints.ts";
import { requestError, validateId } from "../../policy/request.ts";
import { type Awaitable, andThen } from "../../ports/awaitable.ts";
import type { CallPart, Part } from "../../ports/store.ts";
import type { CallContext } from "../call-context.ts";
import { createParts, type PartList } from "../requests/parts.ts";
import { rejectCheckOfPermits, rejectCostWithoutUnit } from "../requests/uncounted-requests.ts";
import { reportDecision } from "./report-decision.ts";
import { take, takeNow } from "./take.ts";

/** Validates the requests of a check, and returns their parts. */
export function createCheckList(
  context: CallContext,
  requests: Requests,
  hints?: QueueHints,
): PartList {
  const list = createParts(context, requests, hints);
  rejectCostWithoutUnit(list);
  rejectCheckOfPermits(list);
  return list;
}

/** Decides a check, and reports the decision to the telemetry. */
export function checkList(list: PartList, options?: CheckOptions): Awaitable<Decision> {
  const { id, chargeDenied } = options ?? {};
  validateId(id);
  if (chargeDenied && id !== undefined) {
    throw requestError("id", "left out if chargeDenied is set", id);
  }

  list.addUnitsForBlocks();

  // If an override blocks one of the keys, the call is denied without a store.
  if (list.isBlocked && !chargeDenied) return reportDecision(list);
  return andThen(askStores(list.parts, id, chargeDenied), () => reportDecision(list));
}

/** Like checkList() without options, if the memory of this node can decide. Otherwise it returns undefined. */
export function checkListNow(list: PartList): Decision | undefined {
  list.addUnitsForBlocks();
  const isDecided = list.isBlocked || askMemory(list.parts);
  return isDecided ? reportDecision(list) : undefined;
}

/** For speed, it writes each decision into its part. Await the result for that, and ignore its value. */
function askStores(parts: CallPart[], id?: string, chargeDenied?: boolean): Awaitable<object> {
  // The store records the answer under the id, and repeats it for a retry.
  if (id !== undefined) {
    const record = { id, ttlUs: longestIdTtlUs(parts), fresh: false };
    return take(parts, { record, chargeDenied });
  }

  // A "take" charges all parts or none. A single part does not need that, and a plain check is faster.
  if (parts.length === 1 && !chargeDenied) return checkPart(parts[0]!);
  // A cost of 0 must write nothing, but a take would convert the stored state to these limits.
  if (isReadOnly(parts)) return Promise.all(parts.map(checkPart));
  return take(parts, { record: undefined, chargeDenied });
}

/** Like askStores(), without a server. Returns whether the parts are decided. */
function askMemory(parts: readonly CallPart[]): boolean {
  const needsTake = parts.length > 1 && !isReadOnly(parts);
  if (needsTake) return takeNow(parts) !== undefined;

  for (const part of parts) part.decision = part.store.checkNow(part);
  return parts.every(({ decision }) => decision !== undefined);
}

function checkPart(part: CallPart): Awaitable<Decision> {
  return andThen(part.store.check(part), (decision) => {
    part.decision = decision;
    return decision;
  });
}

function isReadOnly(parts: readonly Part[]): boolean {
  return parts.every(({ cost }) => cost === 0);
}

function longestIdTtlUs(parts: readonly CallPart[]): number {
  return parts.reduce((longest, { policy }) => Math.max(longest, policy.idTtlUs), 0);
}
