// The calls that a store on a database runs, and the rows that each of them needs. The names of these rows follow from
// the call alone, so a transaction can lock them before it reads anything.
//
//   name        the row has                                              as
//   k:…         a key with its ledger                                    a page of row-format.ts
//   r:…         the recorded answer under a request id                   a page
//   w:…         the job that has waited longest for a key                a page
//   nodes:N     some of the registered limiters                          a list of node-rows.ts
//   ping        the time of the last ping                                a number
//   m:…         a mark of sql/data-mark.ts, which no call reads          a number

import { scaleTimeout } from "../../platform/timeout-scale.ts";
import { MAX_TIMEOUT_MS } from "../../policy/policy-settings.ts";
import type { CountFeed, KeyNumbers } from "../../ports/count-feed.ts";
import { partsOf, withoutUnit } from "../../ports/parts.ts";
import type { Command, Operation, Part } from "../../ports/store.ts";
import type { StoredKey } from "../../ports/stored-keys.ts";
import { nameOfWaiter } from "../memory/oldest-waiters.ts";
import { nameOfRecord } from "../memory/recorded-answers.ts";
import { listRecords, type RecordLocation } from "./command-records.ts";
import { type Announcement, NODE_ROWS, rowOfNode } from "./node-rows.ts";

/** A call of a store's method, as data. "decide" is a check if it may `consume` units, and otherwise a peek. */
export type RowCall =
  | Command
  | { readonly kind: "decide"; readonly part: Part; readonly consume: boolean }
  | ({ readonly kind: "announce" } & Announcement)
  | { readonly kind: "ping" };

/** The value that the store's method returns, or the error that it throws. */
export type RowResult =
  | {
      readonly value: unknown;
      /** By part, the state of its key afterwards. Undefined for a policy whose fallback does not count. */
      readonly states?: readonly (KeyNumbers | undefined)[];
    }
  | { readonly error: unknown };

/** A call whose caller waits for its result. */
export interface QueuedCall {
  readonly call: RowCall;
  /** When it was queued, in microseconds on the steady clock. */
  readonly since: number;
  resolve(value: never): void;
  reject(error: unknown): void;
}

/** A row that a call uses, and what it holds. The "plain" rows are those of pings and nodes, which are no pages. */
export type UsedRow =
  | { readonly kind: "key" | "waiter"; readonly name: string; readonly part: Part }
  | { readonly kind: "record"; readonly name: string; readonly location: RecordLocation }
  | { readonly kind: "plain"; readonly name: string };

/** The text of each row that exists, by its name. */
export type StoredRows = ReadonlyMap<string, string>;

/** The text of a change that deletes its row. */
export const NO_ROW = "";

/** A row to write. Its name and text are printable ASCII. */
export interface RowChange {
  readonly name: string;
  /** NO_ROW deletes the row. */
  readonly text: string;
  /** From this second since 1970 on, the row may be deleted. */
  readonly expires: number;
}

export const PING_ROW = "ping";
export const KEY_PREFIX = "k:";
export const MARK_PREFIX = "m:";
const RECORD_PREFIX = "r:";

/** How long the charge for finished work may wait. Unlike a settlement, nobody sends it again. */
const CHARGE_MS = 30_000;

const NOT_PRINTABLE_ASCII = /[^ -~]/g;
/** The same, or a backslash. Otherwise the key "é" and a key with the text of its escape would share a row. */
const NOT_SAFE_IN_NAME = /[^ -[\]-~]/g;
const ESCAPED = /\\u[\da-f]{4}/g;

export function toRowCall(operation: Operation, { policy, key, cost }: Part): RowCall {
  return { kind: "decide", part: { policy, key, cost }, consume: operation === "check" };
}

export function isReadOnly(call: RowCall): boolean {
  if (call.kind === "decide") return !call.consume || call.part.cost <= 0;
  return call.kind === "usage";
}

/** Returns how long a call may wait in a store. A request must not be charged after its caller got another answer. */
export function timeoutMsOf(call: RowCall): number {
  return scaleTimeout(unscaledTimeoutMsOf(call));
}

function unscaledTimeoutMsOf(call: RowCall): number {
  if (call.kind === "decide") return call.part.policy.timeoutMs;
  if (call.kind !== "take" || call.served) return MAX_TIMEOUT_MS;
  if (call.chargeDenied) return CHARGE_MS;
  return Math.min(...call.parts.map(({ policy }) => policy.timeoutMs));
}

export function answerCall(queued: QueuedCall, result: RowResult, counts: CountFeed): void {
  publishStates(queued.call, result, counts);
  if ("error" in result) queued.reject(result.error);
  else queued.resolve(result.value as never);
}

export function publishStates(call: RowCall, result: RowResult, counts: CountFeed): void {
  if ("error" in result) return;

  for (const [index, { policy, key }] of partsOfCall(call).entries()) {
    const state = result.states?.[index];
    if (state !== undefined) counts.publish(policy, key, state);
  }
}

export function partsOfCall(call: RowCall): readonly Part[] {
  if (call.kind === "ping" || call.kind === "announce") return [];
  return call.kind === "decide" ? [call.part] : partsOf(call);
}

/** Returns the names of the rows that a call may change, and so must lock. */
export function rowsToLock(call: RowCall): string[] {
  return isReadOnly(call) ? [] : listRows(call).map(({ name }) => name);
}

/** Returns the rows that a call uses. An announcement also reads all other NODE_ROWS. */
export function listRows(call: RowCall): UsedRow[] {
  if (call.kind === "ping") return [{ kind: "plain", name: PING_ROW }];
  if (call.kind === "announce") return [{ kind: "plain", name: rowOfNode(call.limiter) }];
  if (call.kind === "decide") return rowsOfPart(call.part);

  const recordRows = listRecords(call).map((location): UsedRow => {
    const name = escapeName(RECORD_PREFIX + nameOfRecord(location.first, location.id));
    return { kind: "record", name, location };
  });
  return [...partsOf(call).flatMap(rowsOfPart), ...recordRows];
}

function rowsOfPart(part: Part): UsedRow[] {
  const keyRow: UsedRow = {
    kind: "key",
    name: escapeName(`${KEY_PREFIX}${part.policy.name}:${part.key}`),
    part,
  };
  const takesTurns = part.keepUs !== undefined;
  if (!takesTurns) return [keyRow];
  return [keyRow, { kind: "waiter", name: escapeName(`w:${nameOfWaiter(part)}`), part }];
}

/** Returns the policy and the key in the name of a key's row. */
export function parseKeyRow(name: string): StoredKey {
  const text = name.slice(KEY_PREFIX.length).replace(ESCAPED, unescapeCodeUnit);
  const colon = text.indexOf(":");
  return { policy: withoutUnit(text.slice(0, colon)), key: text.slice(colon + 1) };
}

export function isRecordRow(name: string): boolean {
  return name.startsWith(RECORD_PREFIX);
}

/** Whether a row holds a page. Any unknown name counts as one. */
export function isPageRow(name: string): boolean {
  return name !== PING_ROW && !NODE_ROWS.includes(name) && !name.startsWith(MARK_PREFIX);
}

/** Returns the same JSON in printable ASCII, which fits any encoding of a database. */
export function escapeJson(json: string): string {
  return json.replace(NOT_PRINTABLE_ASCII, escapeCodeUnit);
}

function escapeName(name: string): string {
  return name.replace(NOT_SAFE_IN_NAME, escapeCodeUnit);
}

function escapeCodeUnit(unit: string): string {
  return `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
}

function unescapeCodeUnit(escaped: string): string {
  return String.fromCharCode(Number.parseInt(escaped.slice(2), 16));
}
