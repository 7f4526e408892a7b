// Writes the commands besides plain checks in the form that lua/main.lua documents.

import { createHash } from "node:crypto";
import type { Decision } from "../../decision.ts";
import type { Policy } from "../../policy/policy.ts";
import type {
  Command,
  LeaseCommand,
  Outcome,
  Part,
  TakeCommand,
  Thenable,
} from "../../ports/store.ts";
import { askedOf, limitsOf } from "../request-identity.ts";
import { escapeText, type KeyNames, recordKey } from "./key.ts";

/** A check or another command that waits for its answer. */
export type Pending = PendingCheck | PendingCommand;

/** Holds an answer until the whole reply is read. */
interface Answered {
  answer: Decision | Outcome | undefined;
}

/** A check in a batch, which its caller awaits. A promise for each would take 10 % more of the node's time. */
export interface PendingCheck extends Answered, Thenable<Decision> {
  readonly command: undefined;
  readonly cost: number;
  readonly consume: boolean;
  /** Both are set by `then`. */
  resolve: ((decision: Decision) => void) | undefined;
  reject: ((error: unknown) => void) | undefined;
}

export interface PendingCommand<Kind = Command> extends Answered {
  readonly command: Kind;
  resolve: ((outcome: Outcome) => void) | undefined;
  reject: ((error: unknown) => void) | undefined;
}

/** Returns the parts of a command. */
export function partsOf(command: Command): readonly Part[] {
  return command.kind === "take" ? command.parts : [command.part];
}

/** Returns the id whose record a command uses; "" if there is none. */
export function idOf(command: Command | undefined): string {
  return (command !== undefined && "record" in command ? command.record?.id : undefined) ?? "";
}

/**
 * Returns a command of one key as a JSON value.
 * @param name Redis key of the policy key.
 * @param keys receives the Redis keys of records.
 */
export function writeCommand(
  policy: Policy,
  name: string,
  pending: Pending,
  keys: string[],
  nameOf: KeyNames,
): unknown[] {
  const { command } = pending;
  if (command === undefined) {
    const { consume, cost } = pending;
    return consume && cost > 0 ? ["t", cost, shadowOf(policy), "", 0] : ["p", cost];
  }
  switch (command.kind) {
    case "take": {
      const [{ cost }] = command.parts as [Part];
      if (command.chargeDenied) return ["c", cost, shadowOf(policy)];
      const record = writeRecord(command, name, keys);
      const { permit = "", receiptUs = 0 } = command;
      return ["t", cost, shadowOf(policy), escapeText(permit), receiptUs, record];
    }
    case "give": {
      const { part, takenAt, receipt, undoes } = command;
      const at = Number.isFinite(takenAt) ? takenAt : -1;
      const record = writeRecord(command, name, keys);
      const own = receipt === undefined ? false : [receipt.cost, receipt.units, receipt.marks];
      if (undoes === undefined) return ["g", part.cost, at, record, own];
      const undone = nameOf(undoes.first.policy.name, undoes.first.key);
      const place = keys.push(recordKey(undone, undoes.id));
      return ["g", part.cost, at, record, own, place, undoes.deniedUs];
    }
    case "settle":
      return ["s", command.part.cost, keys.push(recordKey(name, command.id))];
    case "lease": {
      const { owed, backs } = command.ask;
      const returned = backs.map(({ units, takenAt, receipt }) => [
        units,
        takenAt,
        ...receipt.marks,
      ]);
      return ["l", leaseText(command), owed, returned];
    }
    case "release":
      return ["r", escapeText(command.permit)];
    case "extend":
      return ["e", escapeText(command.permit)];
    case "block":
      return ["b", command.forUs];
    case "reset":
      return ["z"];
  }
}

/**
 * Returns a take of several keys as a JSON value.
 * @param places by part: the Redis key and its position in KEYS.
 */
export function writeTake(
  command: TakeCommand,
  places: readonly { readonly name: string; readonly position: number }[],
  keys: string[],
): unknown[] {
  const { parts, permit = "", receiptUs = 0 } = command;
  const list = parts.map(({ policy, cost }, index) => {
    return [places[index]!.position, cost, shadowOf(policy)];
  });
  const own = writeRecord(command, places[0]!.name, keys);
  return [list, escapeText(permit), receiptUs, own];
}

function shadowOf({ shadow }: Policy): 0 | 1 {
  return shadow ? 1 : 0;
}

/** Returns the record of a command as a JSON value, and appends its Redis key to `keys`. False if there is none. */
function writeRecord(
  command: Extract<Command, { kind: "take" | "give" }>,
  name: string,
  keys: string[],
): unknown[] | false {
  const { kind, record } = command;
  if (record === undefined) return false;
  const parts = partsOf(command);
  const whole = kind === "take" ? command.whole : undefined;
  const asked = askedOf(kind, parts, whole);
  // A request for several keys contains their names. Its hash has only letters and digits.
  const request = parts.length === 1 && whole === undefined ? asked : `m${hashOf(asked)}`;
  return [keys.push(recordKey(name, record.id)), record.ttlUs, request, hashOf(limitsOf(parts))];
}

function hashOf(text: string): string {
  return createHash("sha1").update(text).digest("hex");
}

/** Whether a command is a lease request that neither returns nor owes units. It has a short form. */
export function isShortLease(command: Command | undefined): command is LeaseCommand {
  return command?.kind === "lease" && command.ask.owed === 0 && command.ask.backs.length === 0;
}

/** Returns a lease request as lua/leases.lua reads it. */
export function leaseText({ part, ask }: LeaseCommand): string {
  const { node, want, most = -1, spare, keepUs } = ask;
  return `l${nodeLetters(node)}${want},${part.cost},${most},${spare},${keepUs}`;
}

const letters = new Map<string, string>();
/** Maximum number of node names in the cache. */
const MAX_KNOWN = 1_000;

/** Returns an id of eight characters for a node's name. */
function nodeLetters(node: string): string {
  let known = letters.get(node);
  if (known === undefined) {
    if (letters.size >= MAX_KNOWN) letters.clear();
    known = createHash("sha1").update(node).digest("base64").slice(0, 8);
    letters.set(node, known);
  }
  return known;
}
