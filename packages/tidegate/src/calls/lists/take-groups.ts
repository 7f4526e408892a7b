// Takes the parts of a call that are in several stores or Cluster slots, all or nothing. If one group denies, the units
// taken in the others are given back. No limit is ever exceeded, but other requests may be denied meanwhile.
//
//   a group     the units of the others
//   denies      go back, except with `chargeDenied`
//   fails       go back likewise. But they stay if the caller can retry under its id

import { TidegateError } from "../../errors.ts";
import { denies, recordDecisions } from "../../ports/parts.ts";
import type { Group, Outcome, Part, TakeOptions } from "../../ports/store.ts";
import { undoGroups } from "./undo-groups.ts";

/** How long receipts are kept: longer than all groups take to answer. */
const RECEIPT_US = 60_000_000;

/**
 * Takes the group with the smallest limit and, if it allows, the others at once. That limit is usually the caller's
 * own, so a caller beyond it never holds units of a limit that all share.
 */
export async function takeGroups(
  whole: Group,
  groups: readonly Group[],
  options: TakeOptions,
): Promise<Outcome[]> {
  const { record, chargeDenied } = options;
  // A repeated call may get the recorded answer until the record ends, and needs the receipts after that.
  const receiptUs = (record?.ttlUs ?? 0) + RECEIPT_US;
  const errors: unknown[] = [];
  const takeGroup = async (parts: Group) => {
    const command = { kind: "take", parts, whole, receiptUs, ...options } as const;
    try {
      return { parts, outcome: recordDecisions(parts, await parts[0]!.store.run(command)) };
    } catch (error) {
      return void errors.push(error);
    }
  };
  const first = needsEveryGroup(options) ? undefined : findSmallest(groups);
  const takenFirst = first && (await takeGroup(first));
  if (errors.length > 0) throw errors[0];
  if (takenFirst?.parts.some(denies)) return [takenFirst.outcome];

  const all = await Promise.all(
    groups.map((parts) => (parts === first ? takenFirst : takeGroup(parts))),
  );
  const taken = all.filter((group) => group !== undefined);
  const rejection = errors.find(isReusedId);
  const mayBeRetried = hasCallersRecord(options) && rejection === undefined;
  const isLost = errors.length > 0 && !mayBeRetried;
  if (!chargeDenied && (whole.some(denies) || isLost)) await undoGroups(whole, taken, options);
  if (errors.length > 0) throw rejection ?? errors[0];
  return taken.map(({ outcome }) => outcome);
}

/** Whether the answer is recorded under an id that the caller has chosen, and so may use again. */
function hasCallersRecord({ record }: TakeOptions): boolean {
  return record?.fresh === false;
}

/** Any group may have a record or permit under a caller's id. Each must charge a denial, and queue a waiter. */
function needsEveryGroup(options: TakeOptions): boolean {
  const { isOnce = true, chargeDenied = false, waiter } = options;
  return hasCallersRecord(options) || !isOnce || chargeDenied || waiter !== undefined;
}

function findSmallest(groups: readonly Group[]): Group {
  const limits = groups.map((parts) => Math.min(...parts.map(enforcedLimitOf)));
  return groups[limits.indexOf(Math.min(...limits))]!;
}

/** A limit that cannot deny the part does not count. `maxCost` already leaves out soft limits. */
function enforcedLimitOf({ policy, cost }: Part): number {
  return policy.shadow || cost === 0 ? Number.POSITIVE_INFINITY : policy.maxCost;
}

/** Whether a group rejected the id because another request has used it. Repeating the call is then useless. */
function isReusedId(error: unknown): boolean {
  return error instanceof TidegateError && error.code === "INVALID_REQUEST";
}
