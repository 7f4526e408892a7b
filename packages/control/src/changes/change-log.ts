// The log of changes made at run time: a set, in which the last change of each target counts. Logs are merged by their
// union, in any order. So every copy, in Redis, in a file or on a peer, can restore every other.

import { hash } from "node:crypto";
import type { LimitStatus } from "tidegate";
import { canonicalKey, type PolicyIds } from "tidegate/internal/options";
import { LargeMap } from "tidegate/internal/platform";
import type { Grant } from "tidegate/internal/service";
import { toIso, toMs } from "../base/dates.ts";
import type { Steps } from "../base/timers.ts";
import { DIGEST_RANGE, type LogEntry, type LogPage, PAGE_BYTES } from "../cluster/cluster.ts";
import { type OverrideDefinition, type PolicyDefinition, untilOf } from "./definitions.ts";
import type { PolicyEdits } from "./policy-edits.ts";

/** A change with a new meaning needs a new kind, which earlier versions report and do not apply. */
export const CHANGE_KINDS = [
  "policy",
  "plan",
  "override",
  "grant",
  "reset",
  "reset-limit",
  "unblock",
] as const;

export interface Change {
  readonly id: string;
  readonly revision: number;
  readonly at: string;
  readonly author: string;
  /** Name of the token or certificate. */
  readonly caller: string;
  readonly reason: string;
  readonly kind: (typeof CHANGE_KINDS)[number];
  readonly policy: string;
  /** Absent for a policy. */
  readonly key?: string | undefined;
  /** Only for a grant: tells it from the other grants of its key. */
  readonly grantId?: string | undefined;
  /** For a reset: its options. */
  readonly limit?: string | undefined;
  readonly previous?: boolean | undefined;
  /** The value before the change. For a reset, it is the status of the key's limits. */
  readonly before: Change["after"] | readonly Omit<LimitStatus, "unit">[];
  /** The new value. For a policy it is a list of edits, or a whole definition if no file or code defines the policy. */
  readonly after: PolicyDefinition | PolicyEdits | OverrideDefinition | Grant | null;
  readonly summary: string;
  /** Id of the change that this one undoes. */
  readonly undoes?: string | undefined;
  /** Whether `before` and `after` were set at run time. Otherwise they are from the file. */
  readonly wasSet: boolean;
  readonly isSet: boolean;
  /** Id of the previous change of the same target. */
  readonly replaces?: string | undefined;
  /** Hash of the definition that the file had for the target then. */
  readonly fileDigest?: string | undefined;
  /** The override's limits and units that its policy did not have at that time. See LivePolicy.lacks(). */
  readonly adds?: readonly string[] | undefined;
  /** For an override with limits: the ids that its policy had at that time. */
  readonly ids?: PolicyIds | undefined;
}

/** The subject of a change. A key's plan and its other override are separate targets, which change independently. */
export type ChangeTarget = Pick<Change, "kind" | "policy" | "key" | "grantId">;

export class ChangeLog {
  /** The log's creation time plus random characters. It encrypts the ids of denials. The oldest secret wins a merge. */
  secret: string;
  /** The address and prefix of the Redis that this copy has last followed. */
  home: string | undefined;
  /** The time of the compaction cutoff. Changes that had ended or been replaced by then are dropped. */
  compactedAt = "";
  revision = 0;
  /** The sum of the weights of all changes. */
  digest = 0;
  /** The size of all changes, as JSON. */
  bytes = 0;
  /** In the order of their arrival. */
  changes: Change[] = [];
  /** The time of the last change, or of the last update that found nothing to change. */
  lastAt = "";
  readonly #byId = new LargeMap<Change>();
  /** The latest change of each target, by policy and target name. */
  readonly #latest = new Map<string, LargeMap<Change>>();
  /** By id: when a change was replaced by an author who had seen it. */
  readonly #replaced = new Map<string, string>();

  constructor(secret: string) {
    this.secret = secret;
  }

  find(id: string): Change | undefined {
    return this.#byId.get(id);
  }

  /** Returns the last change of a target. */
  latest(target: ChangeTarget): Change | undefined {
    return this.#latest.get(target.policy)?.get(nameOfTarget(target));
  }

  /** Returns the last change of a target, if it is in force at a time. */
  inForce(target: ChangeTarget, ms: number): Change | undefined {
    const last = this.latest(target);
    return last !== undefined && endOf(last) > ms ? last : undefined;
  }

  /** Returns the last change of each target in a policy. */
  latestIn(policy: string): Iterable<Change> {
    return this.#latest.get(policy)?.values() ?? [];
  }

  policies(): Iterable<string> {
    return this.#latest.keys();
  }

  /** Whether the author of a later change has seen this one. */
  isReplaced({ id }: Change): boolean {
    return this.#replaced.has(id);
  }

  /** Returns a time after that of all changes, even if the clock of this node is behind. */
  nextTime(nowMs: number): string {
    const last = this.lastAt > this.compactedAt ? this.lastAt : this.compactedAt;
    return toIso(Math.max(nowMs, toMs(last || 0) + 1));
  }

  /** Whether a change is new to this log: it is not in the log, and is later than the last compaction. */
  lacks({ id, at }: Change): boolean {
    return at > this.compactedAt && this.#byId.get(id) === undefined;
  }

  /** Adds a change that the log lacks. */
  add(change: Change): void {
    const { at, replaces } = change;
    this.#count(change, 1);
    this.#byId.set(change.id, change);
    this.changes.push(change);
    this.revision = Math.max(this.revision, change.revision);
    if (at > this.lastAt) this.lastAt = at;
    if (replaces !== undefined) this.#replaced.set(replaces, at);
    this.#index(change);
  }

  #index(change: Change): void {
    const latest = this.#latest.get(change.policy) ?? new LargeMap<Change>();
    const name = nameOfTarget(change);
    const last = latest.get(name);
    if (last === undefined || inOrder(change, last) > 0) latest.set(name, change);
    this.#latest.set(change.policy, latest);
  }

  /** Drops the changes for which `isOver` returns true. Returns those that were the last of their target. */
  *drop(isOver: (change: Change) => boolean): Steps<Change[]> {
    const kept: Change[] = [];
    const ended: Change[] = [];
    for (const change of this.changes) {
      yield;
      if (!isOver(change)) {
        kept.push(change);
        continue;
      }
      this.#count(change, -1);
      this.#byId.delete(change.id);
      this.#replaced.delete(change.replaces ?? "");
      if (this.latest(change) !== change) continue;
      const latest = this.#latest.get(change.policy)!;
      latest.delete(nameOfTarget(change));
      if (latest.size === 0) this.#latest.delete(change.policy);
      ended.push(change);
    }
    this.changes = kept;
    // An earlier change may be the last of its target again.
    for (const change of ended.length > 0 ? kept : []) {
      this.#index(change);
      yield;
    }
    return ended;
  }

  /** Returns when a change ends or was replaced, in milliseconds since the epoch. */
  overAt(change: Change): number {
    if (this.latest(change) === change) return Math.max(toMs(change.at), endOf(change));
    return toMs(this.#replaced.get(change.id) ?? change.at);
  }

  /** Returns the changes after a position, or none if the digest is `known`. */
  read(known: number, after: number): Omit<LogPage, "wallMs"> {
    const { digest, secret, compactedAt, lastAt, changes } = this;
    const entries: string[] = [];
    let position = known === digest ? changes.length : Math.min(after, changes.length);
    for (let bytes = 0; position < changes.length && bytes < PAGE_BYTES; position += 1) {
      entries.push(JSON.stringify(changes[position]));
      bytes += entries.at(-1)!.length;
    }
    const isLast = position === changes.length;
    return { digest, secret, compactedAt, lastAt, entries, position, isLast };
  }

  #count(change: Change, sign: 1 | -1): void {
    this.digest = (this.digest + sign * weightOf(change) + DIGEST_RANGE) % DIGEST_RANGE;
    this.bytes += sign * sizeOf(change);
  }
}

function nameOfTarget({ kind, key = "", grantId }: ChangeTarget): string {
  if (kind === "grant") return `**grant ${JSON.stringify([key, grantId])}`;
  // Most targets are plans, so a plan uses the key itself as its name, which saves a string. Other names start with
  // "**" to avoid collisions: only a removal can have such a key.
  return kind === "plan" && !key.startsWith("**")
    ? canonicalKey(key)
    : `**${kind} ${canonicalKey(key)}`;
}

/** A newer version may have written a change of another kind. */
export function isKnown({ kind }: ChangeTarget): boolean {
  return CHANGE_KINDS.includes(kind);
}

/** Orders changes by time. */
export function inOrder(a: Change, b: Change): number {
  if (a.at !== b.at) return a.at < b.at ? -1 : 1;
  return a.revision - b.revision || (a.id < b.id ? -1 : 1);
}

/** Returns when the last change of a target stops being in force, in milliseconds since the epoch. */
export function endOf({ kind, isSet, after }: Change): number {
  if (!isSet) return 0;
  return kind === "grant" ? toMs((after as Grant).periodEnd) : untilOf(after as OverrideDefinition);
}

export function sizeOf(change: Change): number {
  return Buffer.byteLength(JSON.stringify(change));
}

/** Returns the number that a change adds to the digest of a log. */
export function weightOf({ id }: Change): number {
  return Number.parseInt(hash("sha1", id).slice(0, 12), 16);
}

export function entryOf(change: Change): LogEntry {
  return [weightOf(change), JSON.stringify(change)];
}

/** @throws Error if the string is not a valid change. The message never quotes it, since it may hold personal data. */
export function parseChange(text: string): Change {
  const change = tryParseChange(text);
  if (change === undefined) throw new Error(DAMAGED);
  return change;
}

export function tryParseChange(text: string): Change | undefined {
  try {
    const change = JSON.parse(text) as Change;
    return isChange(change) ? change : undefined;
  } catch {
    return undefined;
  }
}

export const DAMAGED = "the change log is damaged, or was written by a newer version";

function isChange({ id, at, kind, policy, key = "", revision, isSet, after }: Change): boolean {
  const hasValue = !isSet || (typeof after === "object" && after !== null);
  const areStrings = [id, at, kind, policy, key].every((value) => typeof value === "string");
  return areStrings && toMs(at) > 0 && Number.isInteger(revision) && hasValue;
}
