// Finds and shows the changes in the shared log. A change records a new value for a target, such as a policy or the
// override of a key.

import { show } from "tidegate/internal/options";
import { type Change, type ChangeLog, isAction } from "tidegate-control";
import { ProblemError } from "../../base/problem.ts";
import type { ChangeEntry } from "../resources.ts";
import { subjectOf } from "./change-errors.ts";
import { findOverwriter, whyNotUndoable } from "./undo.ts";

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

  // In a URL, "#" arrives as "%23". A name that is no number becomes NaN, and matches nothing.
  const number = Number(/^(?:#|%23)?(?<digits>\d+)$/.exec(name)?.groups?.digits);
  const matches = log.changes.filter(
    (change) => change.revision === number && mayRead(change.policy),
  );

  const [match] = matches;
  if (match === undefined) throw notFound(name, log);
  if (matches.length > 1) throw ambiguous(number, matches);
  return match;
}

function notFound(name: string, { compactedAt }: ChangeLog): ProblemError {
  const dropped = compactedAt ? ` Changes that ended before ${compactedAt} are deleted.` : "";
  const detail =
    `Change ${show(name)} does not exist, or you do not have access to it.${dropped} \`tidegate changes --search ` +
    "TEXT` finds changes by policy, key, author or reason.";
  return new ProblemError("not-found", detail);
}

function ambiguous(number: number, matches: readonly Change[]): ProblemError {
  const choices = matches.map(
    (change) => `${change.id} (${subjectOf(change)}: ${change.summary}, by ${change.author})`,
  );
  const detail =
    `After a partition, ${matches.length} changes have the number ${number}. ` +
    `Pass the id of one: ${choices.join(" or ")}.`;
  return new ProblemError("conflict", detail);
}

/** Returns a change as the API shows it. */
export function showChange(log: ChangeLog, change: Change): ChangeEntry {
  // The other fields are the log's bookkeeping, and not public.
  const { id, revision, at, author, caller, reason, kind, policy, key, keys, grantId } = change;
  const { before, after, summary, undoes } = change;
  const undone = change.undoes === undefined ? undefined : log.find(change.undoes);

  // A later change is in force that did not build on this one, so it came from the other side of a partition.
  const setsValue = !isAction(kind) && kind !== "reload";
  const isOverwritten = !log.isLatest(change) || findOverwriter(log, change) !== undefined;
  const conflict = setsValue && isOverwritten && !log.isReplaced(change) && at > log.compactedAt;
  return {
    ...{ id, revision, at, author, caller, reason, kind, policy, key, keys, grantId },
    ...{ before, after, summary, undoes, undoesRevision: undone?.revision },
    canUndo: whyNotUndoable(log, change) === undefined,
    conflict,
  };
}
