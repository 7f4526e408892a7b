// Undoes a change in the shared log. A change records a new value for a target, such as a policy or the override of a
// key. The log only grows, so an undo is another edit, which restores the previous value.

import { isDeepStrictEqual } from "node:util";
import {
  type Change,
  type ChangeLog,
  defineOverride,
  isAction,
  isKnown,
  type LivePolicies,
  overrideSetBy,
} from "tidegate-control";
import { ProblemError } from "../../base/problem.ts";
import { conflictWith } from "./change-errors.ts";
import type { Edit } from "./edits.ts";

/**
 * Returns the edit that undoes a change of the log.
 * @throws ProblemError if it cannot be undone.
 */
export function buildUndoEdit(log: ChangeLog, change: Change, policies: LivePolicies): Edit {
  requireUndoable(log, change);

  const { id, kind, policy, key, grantId } = change;
  const previous = findPreviousState(log, change, policies);
  return { kind, policy, key, grantId, revision: log.revision, undoes: id, ...previous };
}

/**
 * A change can be undone while its result is in force, also after later changes were undone.
 * @param latest the last change of the same target.
 */
export function canUndo(change: Change, latest: Change): boolean {
  if (isAction(change.kind) || !isKnown(change)) return false;
  return change.isSet === latest.isSet && isDeepStrictEqual(change.after, latest.after);
}

function requireUndoable(log: ChangeLog, change: Change): void {
  // An action is a reset or an unblock. It changes counts, and has no value to restore.
  if (isAction(change.kind)) {
    const detail =
      change.kind === "unblock"
        ? "An unblock cannot be undone. Block the key again."
        : "A reset cannot be undone: the counts are gone. Block the key, or lower its limits.";
    throw new ProblemError("conflict", detail);
  }
  if (!isKnown(change)) {
    throw new ProblemError("conflict", "Only a node with a newer version can undo this change.");
  }

  const latest = log.latest(change)!;
  if (!canUndo(change, latest)) throw conflictWith(latest, "Undo that change first.");
}

function findPreviousState(
  log: ChangeLog,
  { wasSet: hadEarlierChange, replaces: earlierId, before, policy }: Change,
  policies: LivePolicies,
): Pick<Edit, "value" | "fileDigest"> {
  // Null returns the target to its definition in the configuration file.
  if (!hadEarlierChange) return { value: null };

  // Only an action has something other than a definition in `before`.
  const value = before as Change["after"];

  // Compaction may have dropped the earlier change. Then its value is all that we know.
  const earlier = earlierId === undefined ? undefined : log.find(earlierId);
  if (earlier === undefined) return { value };

  // An override refers to the limits of its policy by their ids, and records them. They may have changed since.
  const adapted = earlier.ids
    ? policies.byName.get(policy)?.adaptOverride(overrideSetBy(earlier), earlier)
    : undefined;

  // The digest names the file's definition at the time of the earlier change. If the file has blocked the key since,
  // the restored change thus does not lift that block.
  return { value: adapted ? defineOverride(adapted) : value, fileDigest: earlier.fileDigest };
}
