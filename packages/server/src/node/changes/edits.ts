// Turns edits into changes. An edit is an admin's request: a new value for a target, such as a policy or the override
// of a key. A change is its entry in the shared log, with a revision, the previous value and a summary. This file also
// finds, shows and undoes changes.

import { isDeepStrictEqual } from "node:util";
import { formatNumber, show } from "tidegate/internal/options";
import type { Grant } from "tidegate/internal/service";
import {
  type Action,
  type Change,
  type ChangeLog,
  type ChangeTarget,
  defineOverride,
  digestOf,
  type Follower,
  isAction,
  isKnown,
  isPlanOnly,
  type LivePolicies,
  type OverrideDefinition,
  optionsOf,
  type PolicyDefinition,
  summarizeEdits,
  summarizeOverride,
  summarizePolicy,
} from "tidegate-control";
import { drawBytes, type Steps } from "tidegate-control/base";
import { ProblemError } from "../../base/problem.ts";
import type { ChangeEntry, Origin } from "../resources.ts";
import { findAdded, findCaveat } from "./caveats.ts";
import { requireRoom } from "./log-capacity.ts";

export interface Edit extends Action {
  /** The new definition; null returns to the file's. */
  readonly value: Change["after"];
  /** The revision of the log that the admin has seen. The edit must not overwrite a later change of its target. */
  readonly revision?: number | undefined;
  /** For a reset: the numbers of the key. */
  readonly before?: Change["before"];
  /** For a reset or an unblock. */
  readonly summary?: string;
  /** The id of the change that this edit undoes. */
  readonly undoes?: string;
  /** For an undo: that of the change that it restores, so that a later block in the file stays in force. */
  readonly fileDigest?: string | undefined;
}

export type Authorship = Pick<Origin, "author" | "caller" | "reason">;

type Draft = Omit<Change, "revision" | "at">;

const ID_BYTES = 6;

/**
 * Returns the changes for edits of different targets.
 * @throws ProblemError if an edit conflicts with another, or TidegateError INVALID_OPTION.
 */
export function* toChanges(
  log: ChangeLog,
  edits: Iterable<Edit & Authorship>,
  policies: LivePolicies,
  nowMs: number,
): Steps<Change[]> {
  const at = log.nextTime(nowMs);
  const changes: Change[] = [];
  for (const edit of edits) {
    const revision = log.revision + changes.length + 1;
    if (isAction(edit.kind)) {
      changes.push({ revision, at, ...draftAction(edit, policies) });
    } else {
      changes.push({ revision, at, ...draftDefinition(log, edit, policies, nowMs) });
      yield* policies.validate(edit, edit.value);
    }
    yield;
  }

  yield* requireRoom(log, changes, nowMs);
  return changes;
}

/** An action is a reset or an unblock. It changes counts, and no definition. */
function draftAction(edit: Edit & Authorship, policies: LivePolicies): Draft {
  const { value, revision, ...fields } = edit;
  return {
    id: drawBytes(ID_BYTES).toString("hex"),
    before: null,
    after: null,
    wasSet: false,
    isSet: false,
    ...fields,
    summary: edit.summary + describeCaveat(edit, policies),
  };
}

function draftDefinition(
  log: ChangeLog,
  edit: Edit & Authorship,
  policies: LivePolicies,
  nowMs: number,
): Draft {
  const { value, revision, ...fields } = edit;
  const id = drawBytes(ID_BYTES).toString("hex");
  const caveat = describeCaveat(edit, policies);

  const last = log.latest(edit);
  const current = log.inForce(edit, nowMs);
  const wasSet = current !== undefined;
  rejectConflict(log, edit, { last, isInForce: wasSet });

  const inFile = edit.kind === "grant" ? null : policies.inFile(edit.policy, edit.key);
  const fallback = replacesDefinition(edit, inFile) ? inFile : null;

  const adds = findAdded(policies, edit, value);
  const hasLimits = edit.kind === "override" && value !== null && "limits" in value;
  return {
    id,
    fileDigest: digestOf(inFile),
    ...(adds.length > 0 && { adds }),
    ...(hasLimits && { ids: policies.byName.get(edit.policy)?.overrides.ids }),
    ...fields,
    summary: summarize(edit, fallback, policies) + caveat,
    before: current?.after ?? fallback,
    after: value ?? fallback,
    wasSet,
    isSet: value !== null,
    replaces: last?.id,
  };
}

/** A key may have both a plan and another override. An edit replaces the file's definition only if that is its kind. */
function replacesDefinition({ kind }: Edit, inFile: Change["after"]): boolean {
  if (inFile === null) return false;
  return kind === "policy" || isPlanOnly(inFile as OverrideDefinition) === (kind === "plan");
}

function describeCaveat(edit: Edit, policies: LivePolicies): string {
  const caveat = findCaveat(policies, edit, edit.value);
  return caveat === undefined ? "" : `, but ${caveat}`;
}

/** Returns the error for the removal of a target that has no change in force. */
export function nothingToRemove(
  { control, servesExamples }: { control: Follower; servesExamples?: boolean },
  target: ChangeTarget,
  nowMs: number,
): ProblemError {
  const { policies, changes } = control;

  let reason: string;
  if (target.kind === "override" && changes.log.inForce({ ...target, kind: "plan" }, nowMs)) {
    reason = "is only a plan. To remove that, pass plan: true (--plan on the command line)";
  } else if (policies.inFile(target.policy, target.key) === null) {
    reason = "does not exist";
  } else if (policies.codeOf(target.policy)) {
    reason = "is from the code; edit the code";
  } else if (servesExamples) {
    reason =
      "is an unchanged example; to replace the examples, write your policies to tidegate.yaml";
  } else {
    reason = "is from the configuration file; edit the file";
  }

  const later =
    "If an earlier change to it is still on its way to this node, it will be removed when it arrives.";
  return new ProblemError("not-found", `${subjectOf(target)} ${reason}. ${later}`);
}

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

  const value = wasSet ? (before as Change["after"]) : null;
  const edit = { kind, policy, key, grantId, value, revision: log.revision, undoes: id };
  const earlier = wasSet ? log.find(change.replaces ?? "") : undefined;
  if (earlier === undefined) return edit;

  // The limits of the policy may have changed since the earlier override was written. Adapt it to their present ids.
  const followed = earlier.ids && policies.byName.get(policy)?.follow(optionsOf(earlier), earlier);
  return {
    ...edit,
    value: followed ? defineOverride(followed) : value,
    fileDigest: earlier.fileDigest,
  };
}

/** Returns a change as the API shows it. */
export function showChange(log: ChangeLog, change: Change): ChangeEntry {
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

/** Optimistic locking: an edit may replace a change only if its author has seen that change. */
function rejectConflict(
  log: ChangeLog,
  { revision, value }: Edit,
  { last, isInForce }: { last: Change | undefined; isInForce: boolean },
): void {
  if (revision !== undefined && revision > log.revision) {
    const detail = `revision must be at most the current one, ${log.revision}, got ${revision}`;
    throw new ProblemError("conflict", detail, "revision");
  }
  if (last === undefined) return;

  // Without a revision, an edit may create or remove a definition, but not overwrite one.
  const isUnseen = revision === undefined ? isInForce && value !== null : last.revision > revision;
  if (isUnseen) {
    throw conflictWith(
      last,
      `To replace it, repeat the request with revision ${last.revision} (--revision on the command line).`,
    );
  }
}

function conflictWith(last: Change, remedy: string): ProblemError {
  const { author, at, revision, summary, reason } = last;
  const detail = `${subjectOf(last)} was changed by ${author} at ${at}, in #${revision}: ${summary} (${reason}).`;
  return new ProblemError("conflict", `${detail} ${remedy}`);
}

export function subjectOf({ kind, policy, key }: ChangeTarget): string {
  return key === undefined ? `The policy ${policy}` : `The ${kind} for ${show(key)} in ${policy}`;
}

/** @param fallback the definition of the file or the code, which applies again after a removal. */
function summarize(
  { policy: name, key, value }: Edit,
  fallback: Change["after"],
  policies: LivePolicies,
): string {
  const definition = value ?? fallback;
  if (definition === null) return "removed";
  if ("units" in definition) return summarizeGrant(definition);
  if ("edits" in definition) return summarizeEdits(definition);

  const policy = policies.byName.get(name)?.definition;
  const summary =
    key === undefined
      ? summarizePolicy(definition as PolicyDefinition)
      : summarizeOverride({ key, ...(definition as OverrideDefinition) }, name, policy);
  if (value !== null) return summary;

  return `as in the ${policies.codeOf(name) ? "code" : "file"}: ${summary}`;
}

function summarizeGrant({ units, limit, periodEnd, period }: Grant): string {
  const sooner =
    period && period.end !== periodEnd ? ` (${period.end} if its period does not change)` : "";
  return `${formatNumber(units)} more for "${limit}" until ${periodEnd}${sooner}`;
}
