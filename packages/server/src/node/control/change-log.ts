// The log of changes made at run time, as a value. Two logs can be merged in any order with the same result. So every
// copy, in Redis, in a file or on a peer, can restore every other.

import { canonicalKey } from "tidegate/validation";
import { toIso, toMs } from "../../base/dates.ts";
import type { ChangeEntry, OverrideDefinition } from "../resources.ts";

export interface Change extends Omit<ChangeEntry, "canUndo" | "conflict"> {
  /** Whether `before` and `after` were set at run time. Otherwise they are from the file. */
  readonly wasSet: boolean;
  readonly isSet: boolean;
  /** Id of the previous change of the same target. */
  readonly replaces?: string | undefined;
  /** Hash of the definition that the file had for the target then. */
  readonly fileDigest?: string | undefined;
}

export interface ChangeLog {
  readonly format: 1;
  /** A time and random characters, to encrypt the ids of denials. The oldest secret wins a merge. */
  readonly secret: string;
  /** Up to this time, the log has only the changes that are still in force. */
  readonly compactedAt: string;
  /** By time, then by id. */
  readonly changes: readonly Change[];
}

/** The policy, override or key that a change is about. */
export type ChangeTarget = Pick<Change, "kind" | "policy" | "key">;

/** Bounds of the history. Older changes stay while they are in force. */
export const MAX_HISTORY = 1_000;
const MAX_HISTORY_LENGTH = 1_048_576;

export function nameOfTarget({ kind, policy, key = "" }: ChangeTarget): string {
  return `${kind} ${policy} ${canonicalKey(key)}`;
}

/** Returns the last change of each target, by the name of the target. */
export function latestChanges({ changes }: Pick<ChangeLog, "changes">): Map<string, Change> {
  return new Map(changes.map((change) => [nameOfTarget(change), change]));
}

export function revisionOf({ changes }: ChangeLog): number {
  return changes.reduce((most, { revision }) => Math.max(most, revision), 0);
}

/** Returns when the last change of a target stops being in force, in milliseconds since the epoch. */
export function endOf({ kind, isSet, after }: Change): number {
  if (!isSet) return 0;
  const until = kind === "override" ? (after as OverrideDefinition).until : undefined;
  return until === undefined ? Number.POSITIVE_INFINITY : toMs(until);
}

/** Adds a change after all others, even if the clock of this node is behind. Drops the oldest history. */
export function appendChange(
  log: ChangeLog,
  draft: Omit<Change, "revision" | "at">,
  nowMs: number,
): ChangeLog {
  const at = toIso(Math.max(nowMs, toMs(log.changes.at(-1)?.at ?? 0) + 1));
  const changes = [...log.changes, { revision: revisionOf(log) + 1, at, ...draft }];
  let length = 0;
  const old = changes.findLast((change, index) => {
    length += JSON.stringify(change).length;
    return changes.length - index > MAX_HISTORY || length > MAX_HISTORY_LENGTH;
  });
  const compactedAt = later(log.compactedAt, old?.at ?? "");
  const latest = new Set(latestChanges({ changes }).values());
  const isKept = (one: Change) => one.at > compactedAt || (latest.has(one) && endOf(one) > nowMs);
  return { ...log, compactedAt, changes: changes.filter(isKept) };
}

/** Returns the changes of both logs, except for the history that one of them has dropped. */
export function mergeLogs(a: ChangeLog, b: ChangeLog): ChangeLog {
  const inA = new Set(a.changes.map(({ id }) => id));
  const inB = new Set(b.changes.map(({ id }) => id));
  const changes = [
    ...a.changes.filter(({ id, at }) => inB.has(id) || at > b.compactedAt),
    ...b.changes.filter(({ id, at }) => !inA.has(id) && at > a.compactedAt),
  ];
  return {
    format: 1,
    secret: a.secret < b.secret ? a.secret : b.secret,
    compactedAt: later(a.compactedAt, b.compactedAt),
    changes: changes.sort((one, other) => (one.at + one.id < other.at + other.id ? -1 : 1)),
  };
}

const later = (a: string, b: string) => (a > b ? a : b);

/** @throws Error if the text is not a log of this format. Its message has no part of the text, which has a secret. */
export function parseLog(text: string): ChangeLog {
  try {
    const log = JSON.parse(text) as ChangeLog;
    if (log.format === 1 && areTexts(log.secret, log.compactedAt) && log.changes.every(isChange))
      return log;
  } catch {
    // The same error as below.
  }
  throw new Error("the log of changes is damaged, or from a newer version");
}

function isChange({ id, at, kind, policy, key = "", revision, isSet, after }: Change): boolean {
  const hasValue = !isSet || (typeof after === "object" && after !== null);
  return (
    areTexts(id, at, kind, policy, key) && toMs(at) > 0 && Number.isInteger(revision) && hasValue
  );
}

const areTexts = (...values: unknown[]) => values.every((value) => typeof value === "string");
