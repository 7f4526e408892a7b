// Reads and writes the value of a key in Redis outside of the script, for add-key.ts. Twin of key-reader.lua,
// key-writer.lua and metadata.lua. A string here has one character for each byte, and numbers are little-endian
// doubles.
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

/** How many numbers a count has, by the code of its algorithm. Any other rule begins with that width, as "6cw". */
const WIDTH_BY_CODE: Record<string, number> = {
  tb: 2, // token bucket
  lb: 2, // leaky bucket
  fw: 2, // fixed window
  sw: 3, // sliding window
  sl: 3, // sliding log
  cc: 4, // concurrency
};

const LEADING_CHOICE = /^(?<choice>[^@|]+)@/;
const UNKNOWN_FORMAT = "a count in Redis has an unknown format";

type Metadata = Omit<StoredValue, "choice" | "present" | "ledger">;

const NO_METADATA: Metadata = {
  blockedUntil: 0,
  blockUs: 0,
  inactiveUntil: 0,
  merged: { units: 0, from: 0, until: 0 },
  inactive: new Map(),
};

/** For a missing key, pass "". The result then has no counts, and all its numbers are 0. */
export function readValue(value: string): StoredValue {
  const { metadata, rest: afterMetadata } = readMetadata(value);
  const { choice, rest: afterChoice } = readChoice(afterMetadata);
  const { counts: present, rest: ledger } = readCounts(afterChoice);
  return { ...metadata, choice, present, ledger };
}

/** @param rules from encodeRules(): the ids of the present counts, with the flags that `value` lacks. */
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

// Each of the next three functions reads one piece at the beginning of a text, and also returns the `rest` after it.

function readMetadata(text: string): { metadata: Metadata; rest: string } {
  if (!text.startsWith(METADATA_MARKER)) return { metadata: NO_METADATA, rest: text };

  const head = unpackDoubles(text.slice(METADATA_MARKER.length, METADATA_HEAD_BYTES));
  const [blockedUntil = 0, blockUs = 0, inactiveUntil = 0, bodyBytes = 0] = head;

  const bodyEnd = METADATA_HEAD_BYTES + bodyBytes;
  const body = text.slice(METADATA_HEAD_BYTES, bodyEnd);
  const [units = 0, from = 0, until = 0] = unpackDoubles(body.slice(0, MERGED_BYTES));
  const inactive = readCounts(body.slice(MERGED_BYTES)).counts;

  return {
    metadata: { blockedUntil, blockUs, inactiveUntil, merged: { units, from, until }, inactive },
    rest: text.slice(bodyEnd),
  };
}

function readChoice(text: string): { choice: string; rest: string } {
  const choice = LEADING_CHOICE.exec(text)?.groups?.choice ?? "";
  return { choice, rest: text.replace(LEADING_CHOICE, "") };
}

function readCounts(text: string): { counts: Counts; rest: string } {
  let offset = text.indexOf("|") + 1;
  // A "~" before an id is a flag of its limit, and no part of the id.
  const header = text.slice(0, offset).replaceAll("~", "");
  const ids = header.match(/[^;|]+/g) ?? [];

  const counts = new Map<string, number[]>();
  for (const id of ids) {
    const end = offset + DOUBLE_BYTES * widthOf(id);
    if (end > text.length) throw new Error(UNKNOWN_FORMAT);

    counts.set(id, unpackDoubles(text.slice(offset, end)));
    offset = end;
  }
  return { counts, rest: text.slice(offset) };
}

/** The id of a count is its rule, optionally after a name: "burst=tb,100000,1,50". */
function widthOf(countId: string): number {
  const rule = countId.slice(countId.lastIndexOf("=") + 1);
  const width = WIDTH_BY_CODE[rule.slice(0, 2)] ?? Number.parseInt(rule, 10);
  if (Number.isNaN(width)) throw new Error(UNKNOWN_FORMAT);
  return width;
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
