// Reads and writes the value of a key in Redis outside of the script, for add-key.ts. Twin of lua/keys.lua and
// lua/metadata.lua. A string here has one character for each byte, and numbers are little-endian doubles.
//
//   value      optional metadata | optional "choice@" | counts | optional ledger
//   metadata   "!" | blockedUntil | blockUs | inactiveUntil | bytes of the rest | merged count | inactive counts
//   counts     the id of each count, with ";" between them | "|" | the numbers of each count
//
// A count is the state of one limit. It is inactive if the key no longer has that limit, and the merged count is an
// upper bound for those that found no room. The choice is the plan under which the key was last charged.

import type { KeyMetadata } from "../../../algorithms/state/metadata.ts";

/** The numbers of limits, by countIdOf(). */
type Counts = ReadonlyMap<string, readonly number[]>;

export interface StoredValue extends Omit<KeyMetadata, "inactive"> {
  readonly present: Counts;
  readonly inactive: Counts;
  /** The key's open reservations and refunds, in the script's format. Here, they are only copied. */
  readonly ledger: string;
}

const DOUBLE_BYTES = 8;
const METADATA_MARKER = "!";
const METADATA_HEAD_BYTES = METADATA_MARKER.length + 4 * DOUBLE_BYTES;
const MERGED_BYTES = 3 * DOUBLE_BYTES;

/** How many numbers a count has, by the first letters of its rule. All other rules begin with that width, as "6cw". */
const WIDTHS: Record<string, number> = { tb: 2, lb: 2, fw: 2, sw: 3, sl: 3, cc: 4 };

/** For a missing key, pass "". The result then has no counts, and all its numbers are 0. */
export function readValue(value: string): StoredValue {
  const { metadata, rest } = readMetadata(value);
  const [choiceAndSeparator = "", choice = ""] = /^([^@|]+)@/.exec(rest) ?? [];
  const { counts: present, rest: ledger } = readCounts(rest.slice(choiceAndSeparator.length));
  return { ...metadata, choice, present, ledger };
}

/** @param rules the ids of the present counts, as encodeRules() writes them. */
export function writeValue(rules: string, value: StoredValue): string {
  const { choice, blockedUntil, blockUs, inactiveUntil, merged, present, inactive, ledger } = value;

  const header = choice === "" ? `${rules}|` : `${choice}@${rules}|`;
  const withoutMetadata = header + packCounts(present) + ledger;
  const needsMetadata = blockedUntil !== 0 || inactiveUntil !== 0;
  if (!needsMetadata) return withoutMetadata;

  const inactiveIds = [...inactive.keys()].join(";");
  const body = `${packDoubles([merged.units, merged.from, merged.until])}${inactiveIds}|${packCounts(inactive)}`;
  const head = packDoubles([blockedUntil, blockUs, inactiveUntil, body.length]);
  return METADATA_MARKER + head + body + withoutMetadata;
}

/** Also returns the text after the metadata. If a value has none, all its numbers are 0. */
function readMetadata(value: string) {
  const headBytes = value.startsWith(METADATA_MARKER) ? METADATA_HEAD_BYTES : 0;
  const head = unpackDoubles(value.slice(METADATA_MARKER.length, headBytes));
  const [blockedUntil = 0, blockUs = 0, inactiveUntil = 0, bodyBytes = 0] = head;

  const body = value.slice(headBytes, headBytes + bodyBytes);
  const [units = 0, from = 0, until = 0] = unpackDoubles(body.slice(0, MERGED_BYTES));
  const inactive = readCounts(body.slice(MERGED_BYTES)).counts;

  return {
    metadata: { blockedUntil, blockUs, inactiveUntil, merged: { units, from, until }, inactive },
    rest: value.slice(headBytes + bodyBytes),
  };
}

/** Reads the counts at the beginning of a text, and also returns the text after them. */
function readCounts(text: string): { counts: Counts; rest: string } {
  let offset = text.indexOf("|") + 1;
  // A "~" before an id is a flag of its limit, and no part of the id.
  const header = text.slice(0, offset).replaceAll("~", "");
  const ids = header.match(/[^;|]+/g) ?? [];

  const counts = new Map<string, number[]>();
  for (const id of ids) {
    const end = offset + DOUBLE_BYTES * widthOf(id);
    if (Number.isNaN(end) || end > text.length) {
      throw new Error("a count in Redis has an unknown format");
    }
    counts.set(id, unpackDoubles(text.slice(offset, end)));
    offset = end;
  }
  return { counts, rest: text.slice(offset) };
}

/** The id of a count is its rule, optionally after a name: "burst=tb,100000,1,50". Returns NaN for an unknown rule. */
function widthOf(countId: string): number {
  const rule = countId.replace(/^.*=/, "");
  return WIDTHS[rule.slice(0, 2)] ?? Number.parseInt(rule, 10);
}

function packCounts(counts: Counts): string {
  return packDoubles([...counts.values()].flat());
}

export function packDoubles(numbers: readonly number[]): string {
  const bytes = Buffer.alloc(DOUBLE_BYTES * numbers.length);
  for (const [index, number] of numbers.entries()) {
    bytes.writeDoubleLE(number, DOUBLE_BYTES * index);
  }
  return bytes.toString("latin1");
}

export function unpackDoubles(text: string): number[] {
  const bytes = Buffer.from(text, "latin1");
  const length = bytes.length / DOUBLE_BYTES;
  return Array.from({ length }, (_, index) => bytes.readDoubleLE(DOUBLE_BYTES * index));
}
