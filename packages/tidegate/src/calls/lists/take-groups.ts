// Charges a call whose limits live in several stores or Redis Cluster slots. The call's counters, or parts, in one such
// place form a group, and only a group can be charged atomically. So if one group denies or fails, we roll back the
// others with refunds.
//
// No limit is ever exceeded this way, but units that await their refund may cause other requests to be denied.

import { TidegateError } from "../../errors.ts";
import { denies, mayBeRecorded, recordDecisions } from "../../ports/parts.ts";
import type { Group, Outcome, TakeCommand, TakeOptions } from "../../ports/store.ts";
import { findStart, type Start } from "./first-groups.ts";
import type { AnsweredGroup } from "./groups.ts";
import { undoGroups } from "./undo-groups.ts";

/** A store returns a receipt for each charge, which a refund needs. It must outlive the wait for the slowest group. */
const RECEIPT_TTL_US = 60_000_000;

const ALL_AT_ONCE: Start = { first: [], unanswered: [] };

/**
 * Takes the units of all groups or of none. Like take(), it writes the decisions into the parts.
 * @param allParts the parts of all groups together.
 * @returns the outcome of each group that was asked.
 */
export async function takeGroups(
  allParts: Group,
  groups: readonly Group[],
  options: TakeOptions,
): Promise<Outcome[]> {
  // Begin where a denial is most likely, so that a caller who is over its own limit never ties up shared units.
  const { first, unanswered } = mustAskEveryGroup(options) ? ALL_AT_ONCE : await findStart(groups);

  // A rollback must cover every group that was charged, so a failure must not end the wait for the other answers.
  const errors: unknown[] = [];
  const tryGroup = async (parts: Group): Promise<AnsweredGroup | undefined> => {
    try {
      const take = createTake(parts, allParts, options);
      const outcome = await parts[0]!.store.run(
        unanswered.includes(parts) ? { ...take, skipsServer: true } : take,
      );
      recordDecisions(parts, outcome);
      return { parts, outcome };
    } catch (error) {
      errors.push(error);
      return undefined;
    }
  };
  const tryAll = async (chosen: readonly Group[]) =>
    (await Promise.all(chosen.map(tryGroup))).filter((group) => group !== undefined);

  const answered = first.length > 0 ? await tryAll(first) : [];

  const isOver = errors.length > 0 || answered.some(({ parts }) => parts.some(denies));
  if (!isOver) {
    answered.push(...(await tryAll(groups.filter((group) => !first.includes(group)))));
  }

  const hasTakenNothing = isOver && answered.every(({ parts }) => parts.some(denies));
  if (!hasTakenNothing && needsRollback(allParts, errors, options)) {
    const corrected = await undoGroups(allParts, answered, options);
    for (const part of allParts) part.decision = corrected.get(part);
  }

  if (errors.length > 0) {
    throw errors.find(isIdConflict) ?? errors[0];
  }
  return answered.map(({ outcome }) => outcome);
}

function createTake(parts: Group, allParts: Group, options: TakeOptions): TakeCommand {
  // A retry may get the recorded answer just before the record expires, and must still be able to roll back.
  const receiptUs = (options.record?.ttlUs ?? 0) + RECEIPT_TTL_US;
  return { kind: "take", parts, whole: allParts, receiptUs, ...options };
}

/**
 * One denial usually settles the call. The other groups still have work to do if an earlier attempt may have left a
 * record or a permit there, if denied requests are charged, or if the caller needs a position in each queue.
 */
function mustAskEveryGroup(options: TakeOptions): boolean {
  const { chargeDenied = false, waiter } = options;
  return mayFollowEarlierAttempt(options) || chargeDenied || waiter !== undefined;
}

/**
 * Whether the caller has chosen the id of the take, and so may have sent it before. A reservation of permits alone has
 * no record that could show this, and sets `isOnce` to false instead.
 */
function mayFollowEarlierAttempt(options: TakeOptions): boolean {
  return mayBeRecorded(options) || options.isOnce === false;
}

function needsRollback(allParts: Group, errors: readonly unknown[], options: TakeOptions): boolean {
  if (options.chargeDenied) return false;
  if (allParts.some(denies)) return true;

  // After a failure, a retry under the same id charges only the groups that are missing. Keep the others for it.
  const keepsChargesForRetry = mayBeRecorded(options) && !errors.some(isIdConflict);
  return errors.length > 0 && !keepsChargesForRetry;
}

/** Whether a store rejected the id because a different request has used it. No retry can succeed after that. */
function isIdConflict(error: unknown): boolean {
  return error instanceof TidegateError && error.code === "INVALID_REQUEST";
}
