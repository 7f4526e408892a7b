// Turns the edits of an admin into changes: checks that they overwrite nobody, and that the result works.

import { isDeepStrictEqual } from "node:util";
import { formatNumber, show } from "tidegate/internal/options";
import {
  type Action,
  type Change,
  type ChangeLog,
  type ChangeTarget,
  defineOverride,
  digestOf,
  endOf,
  type Follower,
  isAction,
  isKnown,
  isPlanOnly,
  type LivePolicies,
  type OverrideDefinition,
  optionsOf,
  type PolicyDefinition,
  sizeOf,
  summarizeEdits,
  summarizeOverride,
  summarizePolicy,
} from "tidegate-control";
import { drawBytes, type Steps } from "tidegate-control/base";
import { ProblemError } from "../../base/problem.ts";
import type { ChangeEntry, Origin } from "../resources.ts";
import { findAdded, findCaveat } from "./caveats.ts";

export interface Edit extends Action {
  /** The new definition; null returns to the file's. */
  readonly value: Change["after"];
  /** See ChangeRequest. */
  readonly revision?: number | undefined;
  /** For a reset: the numbers of the key. */
  readonly before?: Change["before"];
  /** For a reset or an unblock. */
  readonly summary?: string;
  readonly undoes?: string;
  /** For an undo: that of the change that it restores, so that a later block in the file stays in force. */
  readonly fileDigest?: string | undefined;
}

export type Authorship = Pick<Origin, "author" | "caller" | "reason">;

/**
 * Size of the changes in force, as JSON. One that assigns a plan has about 300 bytes. Blocks have more room, so that
 * other overrides cannot keep them out.
 */
const MAX_IN_FORCE_BYTES = 96 * 2 ** 20;
const MAX_WITH_BLOCKS_BYTES = 128 * 2 ** 20;
const MAX_POLICIES = 1_000;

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
    changes.push({
      revision: log.revision + changes.length + 1,
      at,
      ...draftChange(log, edit, policies, nowMs),
    });
    if (!isAction(edit.kind)) yield* policies.validate(edit, edit.value);
    yield;
  }
  yield* rejectTooMany(log, changes, nowMs);
  return changes;
}

function draftChange(
  log: ChangeLog,
  edit: Edit & Authorship,
  policies: LivePolicies,
  nowMs: number,
): Omit<Change, "revision" | "at"> {
  const { value, revision: _, ...fields } = edit;
  const last = log.latest(edit);
  const current = log.inForce(edit, nowMs);
  const wasSet = current !== undefined;
  const id = drawBytes(6).toString("hex");
  const caveat = findCaveat(policies, edit, value);
  const but = caveat === undefined ? "" : `, but ${caveat}`;
  if (isAction(edit.kind)) {
    const unchanged = { before: null, after: null, wasSet: false, isSet: false };
    return { id, ...unchanged, ...fields, summary: edit.summary + but };
  }
  const inFile = edit.kind === "grant" ? null : policies.inFile(edit.policy, edit.key);
  // A plan and another override replace only their own kind.
  const isOwnKind =
    edit.kind === "policy" ||
    (inFile && isPlanOnly(inFile as OverrideDefinition)) === (edit.kind === "plan");
  const written = isOwnKind ? inFile : null;
  rejectConflict(log, edit, last, wasSet);
  const adds = findAdded(policies, edit, value);
  const hasLimits = edit.kind === "override" && value !== null && "limits" in value;
  return {
    id,
    fileDigest: digestOf(inFile),
    ...(adds.length > 0 && { adds }),
    ...(hasLimits && { ids: policies.byName.get(edit.policy)?.overrides.ids }),
    ...fields,
    summary: summarize(edit, written, policies) + but,
    before: current?.after ?? written,
    after: value ?? written,
    wasSet,
    isSet: value !== null,
    replaces: last?.id,
  };
}

/** Returns the error for the removal of a target that has no change in force. */
export function nothingToRemove(
  node: { control: Follower; servesExamples?: boolean },
  target: ChangeTarget,
  nowMs: number,
): ProblemError {
  const { policies } = node.control;
  const { log } = node.control.changes;
  const configured = node.servesExamples
    ? "is an unchanged example; to replace the examples, write your policies to tidegate.yaml"
    : "is from the configuration file; edit the file";
  const hasPlan = target.kind === "override" && log.inForce({ ...target, kind: "plan" }, nowMs);
  const missing =
    policies.inFile(target.policy, target.key) === null
      ? "does not exist"
      : policies.codeOf(target.policy)
        ? "is from the code; edit the code"
        : configured;
  const reason = hasPlan
    ? "is only a plan. To remove that, pass plan: true (--plan on the command line)"
    : missing;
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
  const number = Number(/^(?:#|%23)?(\d+)$/.exec(name)?.[1]);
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
  const dropped = log.compactedAt && ` Changes that ended before ${log.compactedAt} are deleted.`;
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
  if (!isKnown(change))
    throw new ProblemError("conflict", "Only a node with a newer version can undo this change.");
  const last = log.latest(change)!;
  if (!canUndo(change, last)) throw conflict(last, "Undo that change first.");
  const value = wasSet ? (before as Change["after"]) : null;
  const edit = { kind, policy, key, grantId, value, revision: log.revision, undoes: id };
  const earlier = wasSet ? log.find(change.replaces ?? "") : undefined;
  if (earlier === undefined) return edit;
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

function rejectConflict(
  log: ChangeLog,
  { revision, value }: Edit,
  last: Change | undefined,
  isInForce: boolean,
): void {
  if (revision !== undefined && revision > log.revision) {
    const detail = `revision must be at most the current one, ${log.revision}, got ${revision}`;
    throw new ProblemError("conflict", detail, "revision");
  }
  if (last === undefined) return;
  const isUnseen = revision === undefined ? isInForce && value !== null : last.revision > revision;
  if (isUnseen)
    throw conflict(
      last,
      `To replace it, repeat the request with revision ${last.revision} (--revision on the command line).`,
    );
}

function conflict(last: Change, remedy: string): ProblemError {
  const { author, at, revision, summary, reason } = last;
  const detail = `${subjectOf(last)} was changed by ${author} at ${at}, in #${revision}: ${summary} (${reason}).`;
  return new ProblemError("conflict", `${detail} ${remedy}`);
}

function* rejectTooMany(log: ChangeLog, changes: readonly Change[], nowMs: number): Steps {
  const added = changes.filter(({ isSet }) => isSet);
  if (added.length === 0) return;
  const areBlocks = added.every(({ after }) => (after as OverrideDefinition).blocked);
  const max = areBlocks ? MAX_WITH_BLOCKS_BYTES : MAX_IN_FORCE_BYTES;
  const sizeInForce = (change: Change | undefined) =>
    change && endOf(change) > nowMs ? sizeOf(change) : 0;
  let bytes = 0;
  for (const change of added) {
    bytes += sizeOf(change) - sizeInForce(log.latest(change));
    yield;
  }
  // The log also has the history, so only a large one needs a count.
  for (const change of log.bytes + bytes > max ? log.changes : []) {
    if (log.latest(change) === change) bytes += sizeInForce(change);
    yield;
  }
  const isPolicy = (policy: string) =>
    added.some((change) => change.kind === "policy" && change.policy === policy) ||
    log.latest({ kind: "policy", policy })?.isSet;
  const names =
    added[0]!.kind === "policy" ? [...new Set([...log.policies(), added[0]!.policy])] : [];
  if (bytes <= max && names.filter(isPolicy).length <= MAX_POLICIES) return;
  const detail =
    `Changes made at run time are limited to ${max / 2 ** 20} MiB and ${MAX_POLICIES} policies. Move them to the ` +
    "configuration file (`tidegate policy export`), and then remove them.";
  throw new ProblemError("conflict", detail);
}

export function subjectOf({ kind, policy, key }: ChangeTarget): string {
  return key === undefined ? `The policy ${policy}` : `The ${kind} for ${show(key)} in ${policy}`;
}

function summarize(
  { policy: name, key, value }: Edit,
  written: Change["after"],
  policies: LivePolicies,
): string {
  const definition = value ?? written;
  if (definition === null) return "removed";
  if ("units" in definition) {
    const { units, limit, periodEnd, period } = definition;
    const sooner =
      period && period.end !== periodEnd ? ` (${period.end} if its period does not change)` : "";
    return `${formatNumber(units)} more for "${limit}" until ${periodEnd}${sooner}`;
  }
  if ("edits" in definition) return summarizeEdits(definition);
  const summary =
    key === undefined
      ? summarizePolicy(definition as PolicyDefinition)
      : summarizeOverride(
          { key, ...(definition as OverrideDefinition) },
          name,
          policies.byName.get(name)?.definition,
        );
  return value === null
    ? `as in the ${policies.codeOf(name) ? "code" : "file"}: ${summary}`
    : summary;
}
