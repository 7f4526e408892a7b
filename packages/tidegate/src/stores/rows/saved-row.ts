// The rows in which a memory store's data is saved, in a file or a database. Each row replaces one key, ledger or
// record as a whole. So the last row wins, and a row that is read twice counts nothing twice. A row names its own
// limits, so it can be read without any policy. See docs/design/databases.md.
//
// Rows are written in pages: lines of text that are short enough to encode between two requests. row-format.ts has
// their format.

import type { CompiledLimit } from "../../algorithms/dispatch.ts";
import type { KeyMetadata } from "../../algorithms/state/metadata.ts";
import type { Policy } from "../../policy/policy.ts";
import type { LedgerData } from "../memory/key-ledgers.ts";
import type { WaiterData } from "../memory/oldest-waiters.ts";
import type { RecordStatus } from "../memory/recorded-answers.ts";
import type { CountName } from "../memory/tables/key-table.ts";

export type Limits = readonly CompiledLimit[];

export type SavedRow =
  KeyRow | PlainKeysRow | PieceRow | LedgerRow | RecordRow | WaiterRow | StoreRow;

/** The state of one key. */
export interface KeyRow {
  readonly kind: "key";
  readonly policy: string;
  readonly key: CountName;
  /** Undefined if the key was removed. */
  readonly state: SavedState | undefined;
}

export interface SavedState {
  readonly limits: Limits;
  /** The state of the first limit, then that of the second, and so on. Each algorithm defines its own numbers. */
  readonly numbers: readonly number[];
  readonly entries: SavedEntries | undefined;
  readonly metadata: SavedMetadata | undefined;
}

/** By limit: its log or its permits, or undefined if the limit has only numbers. */
export type SavedEntries = readonly (EntryList | PieceRange | undefined)[];

export type EntryList =
  /**
   * A sliding log: how far steps of the clock have moved it (`movedUs`), then the time and units of each entry. A
   * sliding window has its spans in the same way; see saved-spans.ts.
   */
  | { readonly kind: "log"; readonly numbers: readonly number[] }
  | { readonly kind: "permits"; readonly permits: readonly SavedPermit[] };

export interface SavedPermit {
  readonly id: string;
  readonly units: number;
  readonly expiresAt: number;
}

/** Stands for a long list that was saved in the pieces with these indexes, from `from` up to but without `to`. */
export interface PieceRange {
  readonly kind: "pieces";
  readonly from: number;
  readonly to: number;
}

export interface SavedMetadata extends Omit<KeyMetadata, "inactive"> {
  readonly inactive: readonly SavedCount[];
}

/** The count of a limit that is no longer in force. */
export interface SavedCount {
  readonly id: string;
  readonly limit: CompiledLimit;
  readonly numbers: readonly number[];
  readonly entries: SavedEntries | undefined;
}

/** Many keys that have only numbers. This form is written and read several times as fast as a row for each. */
export interface PlainKeysRow {
  readonly kind: "plain keys";
  readonly policy: string;
  readonly limits: Limits;
  readonly keys: readonly CountName[];
  /** The numbers of the first key, then those of the second, and so on. */
  readonly numbers: Float64Array;
  /**
   * The position (slot) of each key in the table of the saving store, as its distance from the one before: the slots
   * 500, 501 and 504 are 500, 1, 3. Only a hint: it spares the reader the search for a key that it has seen before.
   */
  readonly slotSteps: readonly number[];
}

/**
 * A piece of a long log, or of many permits. Each has a page of its own, so that no page takes long to write. The page
 * with their key follows the last piece, and they have no effect without it.
 */
export interface PieceRow {
  readonly kind: "piece";
  readonly list: EntryList;
}

/** The data of a key besides its counts, such as the units that reservations hold. */
export interface LedgerRow {
  readonly kind: "ledger";
  readonly name: string;
  /** Undefined if the ledger was removed. */
  readonly ledger: LedgerData | undefined;
}

/** The answer that a retry with the same request id gets. */
export interface RecordRow {
  readonly kind: "record";
  readonly name: string;
  /** Undefined if the record was removed. */
  readonly record: SavedRecord | undefined;
}

/** All times are in microseconds. */
export interface SavedRecord {
  readonly status: RecordStatus;
  /** When the request was answered. */
  readonly at: number;
  readonly ttlUs: number;
  readonly expiresAt: number;
  /** Identifies the request, so that an id that is reused for another one can be rejected. */
  readonly asked: string;
  readonly parts: readonly SavedPart[];
}

export interface SavedPart {
  readonly policy: Pick<Policy, "name" | "limits" | "identity" | "choice">;
  readonly key: string;
  readonly cost: number;
  /** The answer, packed into numbers by writePart(). */
  readonly answer: readonly number[];
}

/** The job that has waited longest for a key. Only databases have these rows: waiters end with their process. */
export interface WaiterRow {
  readonly kind: "waiter";
  readonly waiter: WaiterData;
}

/** The numbers that belong to a whole store. */
export interface StoreRow {
  readonly kind: "store";
  /** Of the hash by which keys without room choose a shared count. Undefined unless the store was full. */
  readonly hashSeed: number | undefined;
  /** Corrects refunds to token buckets for changes of the wall clock, and is 0 without any. See key-ledgers.ts. */
  readonly initialRefundsUs: number;
}
