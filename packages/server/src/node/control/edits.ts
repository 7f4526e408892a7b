// Turns the edit of an admin into the next log: checks that it overwrites nobody, and that the result works.

import { isDeepStrictEqual } from "node:util";
import type { PolicyOptions } from "tidegate";
import { show } from "tidegate/validation";
import { ProblemError } from "../../base/problem.ts";
import { drawBytes } from "../../base/random.ts";
import type { ChangeEntry, Origin, OverrideDefinition, PolicyDefinition } from "../resources.ts";
import {
  appendChange,
  type Change,
  type ChangeLog,
  type ChangeTarget,
  endOf,
  latestChanges,
  nameOfTarget,
  revisionOf,
} from "./change-log.ts";
import { summarizeOverride, summarizePolicy } from "./definitions.ts";
import { digestOf, type LivePolicies } from "./live-policies.ts";

export interface Edit extends ChangeTarget {
  /** The new definition; null returns to the file's. */
  readonly value: Change["after"];
  /** See ChangeRequest. */
  readonly revision?: number | undefined;
  /** For a reset: the numbers of the key. */
  readonly before?: Change["before"];
  readonly undoes?: string;
}

export type Authorship = Pick<Origin, "author" | "caller" | "reason">;

/** Size of all changes in force. Every change sends them to all nodes. */
const MAX_IN_FORCE_BYTES = 1_048_576;
const MAX_POLICIES = 1_000;

/** @throws ProblemError if the edit conflicts with another, or TidegateError INVALID_OPTION. */
export function applyEdit(
  log: ChangeLog,
  edit: Edit & Authorship,
  policies: LivePolicies,
  nowMs: number,
): ChangeLog {
  const { value, revision: _, ...fields } = edit;
  const id = drawBytes(6).toString("hex");
  const caveat = policies.findCaveat(edit, value);
  const but = caveat === undefined ? "" : `, but ${caveat}`;
  if (edit.kind === "reset") {
    const unchanged = { before: null, after: null, wasSet: false, isSet: false };
    return appendChange(
      log,
      { id, ...unchanged, ...fields, summary: `counts cleared${but}` },
      nowMs,
    );
  }
  const target = nameOfTarget(edit);
  const last = latestChanges(log).get(target);
  const wasSet = last !== undefined && endOf(last) > nowMs;
  const written = policies.inFile(edit.policy, edit.key);
  refuseConflict(log, edit, last, wasSet);
  if (value === null && !wasSet && edit.undoes === undefined) {
    const reason =
      written === null ? "does not exist" : "is from the configuration file; edit the file";
    throw new ProblemError("not-found", `${subjectOf(edit)} ${reason}.`);
  }
  const draft = {
    id,
    ...fields,
    summary: summarize(edit, written, policies.byName.get(edit.policy)?.options) + but,
    fileDigest: digestOf(written),
    before: wasSet ? last.after : written,
    after: value ?? written,
    wasSet,
    isSet: value !== null,
    replaces: last?.id,
  };
  const next = appendChange(log, draft, nowMs);
  const others =
    policies.byName.get(edit.policy)?.changes.filter((one) => nameOfTarget(one) !== target) ?? [];
  policies.validate(edit.policy, value === null ? others : [...others, next.changes.at(-1)!]);
  if (value !== null) refuseTooMany(next, nowMs);
  return next;
}

/** Returns the edit that undoes a change. */
export function undoOf(log: ChangeLog, change: Change): Edit {
  const { id, kind, policy, key, wasSet, before } = change;
  if (kind === "reset") {
    const detail =
      "A reset cannot be undone: the counts are gone. Block the key, or lower its limits.";
    throw new ProblemError("conflict", detail);
  }
  const last = latestChanges(log).get(nameOfTarget(change))!;
  if (!canUndo(change, last)) throw conflict(last, `Undo that change first: ${last.id}.`);
  const value = wasSet ? (before as Change["after"]) : null;
  return {
    kind,
    policy,
    key,
    value,
    revision: revisionOf(log),
    undoes: id,
  };
}

/** Returns the changes as the API shows them, newest first. */
export function listChanges(log: ChangeLog): ChangeEntry[] {
  const latest = latestChanges(log);
  const replaced = new Set(log.changes.map(({ replaces }) => replaces));
  return log.changes.toReversed().map((change) => {
    const { wasSet, isSet, replaces, fileDigest, ...shown } = change;
    const last = latest.get(nameOfTarget(change))!;
    const conflict = change.kind !== "reset" && change !== last && !replaced.has(change.id);
    return { ...shown, canUndo: canUndo(change, last), conflict };
  });
}

/** A change can be undone while its result is in force, also after later changes were undone. */
function canUndo(change: Change, last: Change): boolean {
  return (
    change.kind !== "reset" &&
    change.isSet === last.isSet &&
    isDeepStrictEqual(change.after, last.after)
  );
}

function refuseConflict(
  log: ChangeLog,
  { revision, value }: Edit,
  last: Change | undefined,
  isInForce: boolean,
): void {
  if (revision !== undefined && revision > revisionOf(log)) {
    const detail = `revision must be at most the current one, ${revisionOf(log)}, got ${revision}`;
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
  const { author, at, summary, reason } = last;
  const detail = `${subjectOf(last)} was changed by ${author} at ${at}: ${summary} (${reason}). ${remedy}`;
  return new ProblemError("conflict", detail);
}

function refuseTooMany(log: ChangeLog, nowMs: number): void {
  const inForce = [...latestChanges(log).values()].filter((change) => endOf(change) > nowMs);
  const policies = inForce.filter(({ kind }) => kind === "policy").length;
  if (policies <= MAX_POLICIES && Buffer.byteLength(JSON.stringify(inForce)) <= MAX_IN_FORCE_BYTES)
    return;
  const detail =
    `The changes in force may have 1 MiB and ${MAX_POLICIES} policies at most. ` +
    "Move them to the configuration file (`tidegate policy export`), and then remove them.";
  throw new ProblemError("conflict", detail);
}

function subjectOf({ policy, key }: ChangeTarget): string {
  return key === undefined ? `The policy ${policy}` : `The override for ${show(key)} in ${policy}`;
}

function summarize(
  { policy: name, key, value }: Edit,
  written: Change["after"],
  policy: PolicyOptions | undefined,
): string {
  const definition = value ?? written;
  if (definition === null) return "removed";
  const summary =
    key === undefined
      ? summarizePolicy(definition as PolicyDefinition)
      : summarizeOverride({ key, ...(definition as OverrideDefinition) }, name, policy);
  return value === null ? `as in the file: ${summary}` : summary;
}
