// Writes the commands besides plain checks in the form that lua/main.lua documents.

import { createHash } from "node:crypto";
import type { Decision } from "../../../decisions/decision.ts";
import { memoize } from "../../../platform/memoize.ts";
import type { Policy } from "../../../policy/policy.ts";
import type { Thenable } from "../../../ports/awaitable.ts";
import { hasOnlyPermits, isPlainTake, partsOf } from "../../../ports/parts.ts";
import type { Command, Operation, Outcome, Part, TakeCommand } from "../../../ports/store.ts";
import { identifyRequest, listText, needsRecords } from "../../request-identity.ts";
import { escapeText } from "./key.ts";

/** A check or another command that waits for its answer. */
export type Pending = PendingCheck | PendingCommand;

/** Holds a result until the whole reply is read, and a check has its callbacks. */
interface Answered {
  answer: Decision | Outcome | undefined;
  error?: unknown;
}

/** A check in a batch, which its caller awaits. A promise for each would take 10 % more of the node's time. */
export interface PendingCheck extends Answered, Thenable<Decision> {
  readonly command: undefined;
  readonly cost: number;
  readonly isPeek: boolean;
  /** Both are set by `then`. */
  resolve: ((decision: Decision) => void) | undefined;
  reject: ((error: unknown) => void) | undefined;
}

export function createPendingCheck(operation: Operation, cost: number): PendingCheck {
  const isPeek = operation === "peek";
  return {
    command: undefined,
    answer: undefined,
    resolve: undefined,
    reject: undefined,
    cost,
    isPeek,
    then,
  };
}

/** A full batch leaves at once, so the result may be there already. */
function then(
  this: PendingCheck,
  resolve: (decision: Decision) => void,
  reject: (error: unknown) => void,
) {
  this.resolve = resolve;
  this.reject = reject;
  if ("error" in this) reject(this.error);
  else if (this.answer !== undefined) resolve(this.answer as Decision);
}

export interface PendingCommand extends Answered {
  readonly command: Command;
  resolve: ((outcome: Outcome) => void) | undefined;
  reject: ((error: unknown) => void) | undefined;
}

/** Returns the id whose record a command uses; "" if there is none. */
export function idOf(command: Command | undefined): string {
  return (command !== undefined && "record" in command ? command.record?.id : undefined) ?? "";
}

/** A command of the call's list. */
export interface ListedCommand {
  readonly pending: Pending;
  readonly parts: readonly Part[];
  /** By part: its key, with the position in KEYS. */
  readonly keys: readonly { readonly position: number }[];
}

/** Returns the number of the record that a part has under an id; without an id, that of its oldest waiter. */
export type RecordNumbers = (part: Part, id?: string) => number;

/** Appends a command to the list of a call. */
export function writeCommand(
  list: unknown[],
  { pending, parts, keys }: ListedCommand,
  recordOf: RecordNumbers,
): void {
  const { command } = pending;
  const [letter, ...args] =
    command === undefined
      ? [pending.isPeek || pending.cost === 0 ? "p" : "t"]
      : encodeArguments(command, recordOf);
  list.push(letter, parts.length, args.length);
  const isHeld = command !== undefined && "id" in command;
  const id = isHeld && needsRecords(command) ? command.id : undefined;
  const records = new Set<number | false>();
  for (const [index, part] of parts.entries()) {
    const { shadow } = part.policy;
    list.push(keys[index]!.position, costIn(letter, part));
    // Redis reads `false` in a fifth of the time of a number.
    const record = id !== undefined && recordOf(part, id);
    list.push(isHeld ? !records.has(record) && record : shadow);
    records.add(record);
  }
  list.push(...args);
}

/** Returns the second value of a part in the list. */
function costIn(letter: unknown, { policy, cost, used }: Part): number | false {
  if (letter === "s") return used ?? false;
  // A part in shadow mode may have been allowed without a permit.
  return letter === "e" && policy.shadow ? 0 : cost;
}

/** Returns the letter of a command, and its arguments. */
function encodeArguments(command: Command, recordOf: RecordNumbers): unknown[] {
  switch (command.kind) {
    case "take": {
      const { permit = "", freshPermit = false, receiptUs = 0 } = command;
      if (command.chargeDenied) return ["c"];
      const isPlain = command.parts.every(
        ({ policy, cost }) => policy.plain && !policy.thresholds && cost > 0,
      );
      if (isPlainTake(command)) return [isPlain ? "T" : "t"];
      const record = writeRecord(command, recordOf);
      const holds = command.record?.holds === true;
      const isEarly = isPlain && holds && receiptUs === command.record!.ttlUs && !command.waiter;
      const start = [isEarly ? "T" : "t", escapeText(permit), freshPermit, receiptUs || false];
      if (command.waiter === undefined) return [...start, ...record, ...(holds ? [true] : [])];
      const waiter = writeWaiter(command, recordOf);
      return [...start, ...(record.length > 0 ? record : NO_RECORD), holds, waiter];
    }
    case "give": {
      const { takenAt, receipt, undoes } = command;
      return [
        "g",
        Number.isFinite(takenAt) ? takenAt : -1,
        receipt?.marks ?? false,
        receipt?.units.map((units) => receipt.cost - units) ?? false,
        undoes === undefined ? false : recordOf(undoes.first, undoes.id),
        undoes?.deniedUs ?? 0,
        undoes && receipt?.holdAt !== undefined ? [receipt.holdAt, undoes.ttlUs] : false,
        ...writeRecord(command, recordOf),
      ];
    }
    case "settle":
      return ["s", escapeText(command.id)];
    case "extend":
      return [
        "e",
        escapeText(command.id),
        command.parts.every(({ policy }) => hasOnlyPermits(policy)),
      ];
    case "block":
      return ["b", command.forUs];
    case "reset":
      return ["z", command.only !== undefined && command.only + 1, command.previous === true];
    case "unblock":
      return ["b", false];
    case "usage":
      return ["u"];
  }
}

/** Returns the arguments for the record of a command; none if it has no record. */
function writeRecord(
  command: Extract<Command, { kind: "take" | "give" }>,
  recordOf: RecordNumbers,
): unknown[] {
  const { kind, record } = command;
  if (record === undefined) return [];
  const parts = partsOf(command);
  const whole = kind === "take" ? command.whole : undefined;
  const asked =
    identifyRequest(kind, parts, undefined) + (whole === undefined ? "" : hashOfList(whole));
  // A request for several keys contains their names. Its hash has only letters and digits.
  const request = parts.length === 1 && whole === undefined ? asked : `m${hashOf(asked)}`;
  const limits = parts.map(({ policy }) => hashOfLimits(policy)).join("");
  const hash = parts.length === 1 ? limits : hashOf(limits);
  return [recordOf(parts[0]!, record.id), record.ttlUs, request, hash];
}

const NO_RECORD = [false, false, false, false];

/** Returns the waiter of a take as lua/oldest-waiters.lua reads it. */
function writeWaiter({ waiter, parts }: TakeCommand, recordOf: RecordNumbers): unknown[] {
  const positions = parts.flatMap((part) => [
    part.keepUs !== undefined && recordOf(part),
    part.keepUs ?? 0,
  ]);
  return [escapeText(waiter!.id), waiter!.waitedUs, waiter!.headStartUs, ...positions];
}

/** In a Cluster, a list of 256 keys becomes as many takes. */
const hashOfList = memoize((whole: readonly Part[]) => `/${hashOf(listText(whole))}`);

const hashOfLimits = memoize(({ identity }: Policy) => hashOf(identity).slice(0, 16));

function hashOf(text: string): string {
  return createHash("sha1").update(text).digest("hex");
}
