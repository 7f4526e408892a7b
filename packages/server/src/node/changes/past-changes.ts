// Finds, shows and undoes the changes in the shared log. A change records a new value for a target, such as a policy or
// the override of a key. To undo it, we make another edit that restores the previous value.

import { isDeepStrictEqual } from "node:util";
import { show } from "tidegate/internal/options";
import {
  type Change,
  type ChangeLog,
  defineOverride,
  isAction,
  isKnown,
  type LivePolicies,
  optionsOf,
} from "tidegate-control";
import { ProblemError } from "../../base/problem.ts";
import type { ChangeEntry } from "../resources.ts";
import { conflictWith, subjectOf } from "./change-errors.ts";
import type { Edit } from "./edits.ts";

/**
 * Finds a change by its number, such as "4" or "#4", or by its id.
 * @throws ProblemError if there is none, or if both sides of a partition have used the number.
 */
export function findChange(
  log: ChangeLog,
  name: string,
  mayRead: (policy: string) => boolean,
): Change {
  const exact = log.find(name);
  if (exact !== undefined) return exact;

  // In a URL, "#" arrives as "%23".
  const number = Number(/^(?:#|%23)?(?<digits>\d+)$/.exec(name)?.groups?.digits);
  const found = log.changes.filter(
    (change) => change.revision === number && mayRead(change.policy),
  );
  if (found.length === 1) return found[0]!;
  if (found.length > 1) {
    const each = found.map(
      (change) => `${change.id} (${subjectOf(change)}: ${change.summary}, by ${change.author})`,
    );
    const detail =
      `After a partition, ${found.length} changes have the number ${number}. ` +
      `Pass the id of one: ${each.join(" or ")}.`;
    throw new ProblemError("conflict", detail);
  }

  const dropped = log.compactedAt
    ? ` Changes that ended before ${log.compactedAt} are deleted.`
    : "";
  const detail =
    `Change ${show(name)} does not exist, or you do not have access to it.${dropped} \`tidegate changes --search ` +
    "TEXT` finds changes by policy, key, author or reason.";
  throw new ProblemError("not-found", detail);
}

/** Returns the edit that undoes a change. */
export function buildUndoEdit(log: ChangeLog, change: Change, policies: LivePolicies): Edit {
  const { id, kind, policy, key, grantId, wasSet, before } = change;
  if (isAction(kind)) {
    const detail =
      kind === "unblock"
        ? "An unblock cannot be undone. Block the key again."
        : "A reset cannot be undone: the counts are gone. Block the key, or lower its limits.";
    throw new ProblemError("conflict", detail);
  }
  if (!isKnown(change)) {
    throw new ProblemError("conflict", "Only a node with a newer version can undo this change.");
  }

  const last = log.latest(change)!;
  if (!canUndo(change, last)) throw conflictWith(last, "Undo that change first.");

  // Restore the earlier change, if one was in force. Otherwise, null returns to the definition of the file.
  const value = wasSet ? (before as Change["after"]) : null;
  const edit = { kind, policy, key, grantId, value, revision: log.revision, undoes: id };
  const earlier = wasSet ? log.find(change.replaces ?? "") : undefined;
  if (earlier === undefined) return edit;

  // The limits of the policy may have changed since the earlier override was written. Adapt it to their present ids.
  const followed =
    earlier.ids && policies.byName.get(policy)?.adaptOverride(optionsOf(earlier), earlier);
  return {
    ...edit,
    value: followed ? defineOverride(followed) : value,
    fileDigest: earlier.fileDigest,
  };
}

/** Returns a change as the API shows it. */
export function showChange(log: ChangeLog, change: Change): ChangeEntry {
  // These fields are the log's bookkeeping, and not public.
  const { wasSet, isSet, replaces, fileDigest, adds, ids, limit, previous, ...shown } = change;
  const last = log.latest(change) ?? change;
  // A later change is in force that did not build on this one, so it came from the other side of a partition.
  const conflict = !isAction(change.kind) && change !== last && !log.isReplaced(change);
  const undoesRevision = log.find(change.undoes ?? "")?.revision;
  return { ...shown, undoesRevision, canUndo: canUndo(change, last), conflict };
}

/** A change can be undone while its result is in force, also after later changes were undone. */
function canUndo(change: Change, last: Change): boolean {
  return (
    !isAction(change.kind) &&
    isKnown(change) &&
    change.isSet === last.isSet &&
    isDeepStrictEqual(change.after, last.after)
  );
}
