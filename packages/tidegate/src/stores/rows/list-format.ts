// The JSON of the lists within a saved row: the log of a sliding log, the permits of a concurrency limit, and long
// lists of numbers. A change here needs a new VERSION in row-format.ts.
//
//   [0, 1767225600000000, 3]           a log: how far steps of the clock have moved it, then each time and its units
//   [["job-1", 1, 1767225660000000]]   permits: each with its id, its units and its expiry
//   { "from": 0, "to": 3 }             a long list that was saved apart from its key, in the pieces 0, 1 and 2

import type { EntryList, PieceRange, SavedEntries, SavedPermit } from "./saved-row.ts";

/** By limit: its list, or null if it has only numbers. The lists have no tags, as their shapes tell them apart. */
export type EncodedEntries = (EncodedLog | EncodedPermit[] | EncodedPieceRange | null)[] | null;
type EncodedLog = number[];
type EncodedPieceRange = { from: number; to: number };
type EncodedPermit = [id: string, units: number, expiresAt: number];

/** A section of a long list: the packed numbers of a log, or permits. */
export type EncodedPiece = string | EncodedPermit[];

export function encodeEntries(entries: SavedEntries | undefined): EncodedEntries {
  if (entries === undefined) return null;

  return entries.map((list) => {
    if (list === undefined) return null;
    if (list.kind === "pieces") return encodePieceRange(list);
    return list.kind === "log" ? [...list.numbers] : list.permits.map(encodePermit);
  });
}

export function encodePieceRange({ from, to }: PieceRange): EncodedPieceRange {
  return { from, to };
}

export function decodeEntries(entries: EncodedEntries): SavedEntries | undefined {
  return entries?.map((list) => {
    if (list === null) return undefined;
    if ("to" in list) return { kind: "pieces", from: list.from, to: list.to };
    if (isLog(list)) return { kind: "log", numbers: list };
    return { kind: "permits", permits: list.map(decodePermit) };
  });
}

/** An empty array must be permits, because even an empty log begins with a number. */
function isLog(list: EncodedLog | EncodedPermit[]): list is EncodedLog {
  return typeof list[0] === "number";
}

/** A log in a key's row is plain JSON. A piece is long, so its numbers are packed. */
export function encodePiece(list: EntryList): EncodedPiece {
  if (list.kind === "log") return packNumbers(new Float64Array(list.numbers));
  return list.permits.map(encodePermit);
}

export function decodePiece(piece: EncodedPiece): EntryList {
  if (typeof piece === "string") return { kind: "log", numbers: [...unpackNumbers(piece)] };
  return { kind: "permits", permits: piece.map(decodePermit) };
}

function encodePermit({ id, units, expiresAt }: SavedPermit): EncodedPermit {
  return [id, units, expiresAt];
}

export function decodePermit([id, units, expiresAt]: EncodedPermit): SavedPermit {
  return { id, units, expiresAt };
}

/** Long lists of numbers are written as their bytes in Base64. */
export function packNumbers(numbers: Float64Array): string {
  return Buffer.from(numbers.buffer, numbers.byteOffset, numbers.byteLength).toString("base64");
}

export function unpackNumbers(packed: string): Float64Array {
  // A Buffer may be a part of a larger pool, so the bytes are copied to an array of their own.
  const bytes = new Uint8Array(Buffer.from(packed, "base64"));
  return new Float64Array(bytes.buffer);
}
