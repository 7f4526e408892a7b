// The form in which a memory store's data is kept outside of it: docs/design/saved-counts.md. A page is a
// string of JSON. Each of its rows replaces one key, ledger or record as a whole, so the last row wins,
// and a row that is read twice counts nothing twice.

import type { KeyHold } from "../../algorithms/state/holds.ts";
import type { Refunds } from "../../algorithms/state/refunds.ts";
import type { KeyLedger, Tally } from "../memory/key-ledgers.ts";
import type { CountName } from "../memory/key-table.ts";
import type { Recorded } from "../memory/recorded-answers.ts";

/** Raise it with each change of the rows, or of the meaning of an algorithm's numbers under the same rule. */
export const VERSION = 2;

/** Rows refer to limits by their index in `limits`, which has strings of writeLimits(). */
export type Page = [version: number, limits: string[], rows: SavedRow[], piecesBefore?: number];

export type SavedRow =
  KeyRow | PlainKeysRow | LedgerRow | RecordRow | WaiterRow | StoreRow | PieceRow;

/** Without `limits`, the key was removed. */
export type KeyRow = [
  kind: "k",
  policy: string,
  key: CountName,
  limits?: number,
  numbers?: number[],
  unused?: number,
  entries?: SavedEntries,
  metadata?: SavedMetadata,
];

/** Many keys that have only numbers. This form is written and read several times as fast as a row for each. */
export type PlainKeysRow = [
  kind: "p",
  policy: string,
  keys: CountName[],
  limits: number,
  numbers: string,
  /** From each key's slot to the next, beginning at 0. Only a hint: it spares the reader the search for a known key. */
  slotSteps?: number[],
];

/** Returns the bytes of numbers in Base64. */
export function packNumbers(numbers: readonly number[]): string {
  return Buffer.from(new Float64Array(numbers).buffer).toString("base64");
}

export function unpackNumbers(packed: string): Float64Array {
  return new Float64Array(new Uint8Array(Buffer.from(packed, "base64")).buffer);
}

/** By limit. A log has `movedUs`, and then the time and the units of each entry. */
export type SavedEntries = (number[] | SavedPermit[] | PieceRange | null)[] | null;
export type SavedPermit = [id: string, units: number, expiresAt: number];

/**
 * A part of a long log, as packed numbers, or of many permits. Each has a page of its own, so that no page takes long.
 * The page with their key follows the last one, and they have no effect without it.
 */
export type PieceRow = [kind: "e", piece: string | SavedPermit[]];
/** The indexes of the pieces that make up a list, without `to`. */
export type PieceRange = { readonly from: number; readonly to: number };

export type SavedMetadata = [
  choice: string,
  block: [until: number, us: number],
  merged: [units: number, from: number, until: number],
  inactiveUntil: number,
  inactive: [id: string, limit: number, numbers: number[], entries: SavedEntries][],
];

/** Without `ledger`, it was removed. */
export type LedgerRow = [kind: "h", name: string, ledger?: SavedLedger];

export type SavedLedger = [
  expiresAt: number,
  resetAt: number,
  rules: string,
  refunds: readonly Refunds[],
  entries: readonly LedgerEntry[],
];

/** A hold or a tally. Other names for its fields would need a new VERSION. */
interface LedgerEntry extends KeyHold {
  /** The name of a tally; empty for a hold. */
  readonly node: string;
  /** The total of a tally. */
  readonly want: number;
}

export function packLedgerEntries({ holds, tallies }: KeyLedger): LedgerEntry[] {
  return [
    ...holds.map((hold) => ({ node: "", want: 0, ...hold })),
    ...tallies.map(({ name, total, at, until }) => ({
      node: name,
      want: total,
      held: 0,
      at,
      until,
    })),
  ];
}

export function unpackLedgerEntries(
  entries: readonly LedgerEntry[],
): Pick<KeyLedger, "holds" | "tallies"> {
  const holds: KeyHold[] = [];
  const tallies: Tally[] = [];
  for (const { node: name, want: total, held, at, until } of entries) {
    if (name === "") holds.push({ held, at, until });
    else tallies.push({ name, total, at, until });
  }
  return { holds, tallies };
}

/** Without `record`, it was removed. */
export type RecordRow = [kind: "r", name: string, record?: SavedRecord];

export type SavedRecord = [
  status: Recorded["status"],
  times: [at: number, ttlUs: number, expiresAt: number],
  asked: string,
  parts: SavedPart[],
];

/** `answer` is from writePart(). JSON has null in place of Infinity. */
export type SavedPart = [
  policy: [name: string, limits: number, identity: string, choice: string],
  key: string,
  cost: number,
  answer: (number | null)[],
];

/** The oldest waiter of a key. Files have none: waiters end with their process. */
export type WaiterRow = [
  kind: "w",
  name: string,
  id: string,
  since: number,
  headStartUs: number,
  expiresAt: number,
];

/** The numbers that belong to a whole store. They stay null and 0 unless it was full, or the wall clock was changed. */
export type StoreRow = [kind: "s", hashStart: number | null, noRefundsUs: number];

/** Returns the key and the id in a name of recordName(). */
export function splitRecordName(name: string): [key: string, id: string] {
  const [, length, rest] = /:(\d+):(.*)/s.exec(name)!;
  return [rest!.slice(0, Number(length)), rest!.slice(Number(length))];
}
