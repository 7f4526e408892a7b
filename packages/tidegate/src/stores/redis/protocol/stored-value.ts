// The value of a key in Redis, as lua/states.lua and lua/metadata.lua read and write it. Strings have one character
// for each byte.

import type { KeyMetadata } from "../../../algorithms/state/metadata.ts";

/** The numbers of limits, by countIdOf(). */
type Counts = ReadonlyMap<string, readonly number[]>;

export interface StoredValue extends Omit<KeyMetadata, "inactive"> {
  readonly present: Counts;
  readonly inactive: Counts;
  readonly ledger: string;
}

/** By the start of a rule. All other rules begin with their width. */
const WIDTHS: Record<string, number> = { tb: 2, lb: 2, fw: 2, sw: 3, sl: 3, cc: 4 };
const METADATA_BYTES = 33;
const MERGED_BYTES = 24;

export function readValue(value: string): StoredValue {
  const hasMetadata = value.startsWith("!");
  const head = hasMetadata ? unpackDoubles(value.slice(1, METADATA_BYTES)) : [];
  const [blockedUntil = 0, blockUs = 0, inactiveUntil = 0, length = 0] = head;
  const text = value.slice(METADATA_BYTES, METADATA_BYTES + length);
  const [units = 0, from = 0, until = 0] = unpackDoubles(text.slice(0, MERGED_BYTES));
  const rest = value.slice(hasMetadata ? METADATA_BYTES + length : 0);
  const [chosen = "", choice = ""] = /^([^@|]+)@/.exec(rest) ?? [];
  const [present, ledger] = readCounts(rest.slice(chosen.length));
  const [inactive] = readCounts(text.slice(MERGED_BYTES));
  const merged = { units, from, until };
  return { choice, blockedUntil, blockUs, inactiveUntil, merged, present, inactive, ledger };
}

/** @param rules those of the present counts, by encodeRules(). */
export function writeValue(rules: string, value: StoredValue): string {
  const { choice, blockedUntil, blockUs, inactiveUntil, merged, present, inactive, ledger } = value;
  const plain = `${choice && `${choice}@`}${rules}|${packDoubles([...present.values()].flat())}${ledger}`;
  if (blockedUntil === 0 && inactiveUntil === 0) return plain;
  const counts = `${[...inactive.keys()].join(";")}|${packDoubles([...inactive.values()].flat())}`;
  const text = packDoubles([merged.units, merged.from, merged.until]) + counts;
  return `!${packDoubles([blockedUntil, blockUs, inactiveUntil, text.length])}${text}${plain}`;
}

/** Also returns the text after the counts. */
function readCounts(text: string): [Counts, string] {
  const counts = new Map<string, number[]>();
  let at = text.indexOf("|") + 1;
  const head = text.slice(0, at).replaceAll("~", "");
  for (const id of head.match(/[^;|]+/g) ?? []) {
    const rule = id.replace(/^.*=/, "");
    const end = at + 8 * (WIDTHS[rule.slice(0, 2)] ?? Number.parseInt(rule, 10));
    if (!(end <= text.length)) throw new Error("a count in Redis has an unknown format");
    counts.set(id, unpackDoubles(text.slice(at, end)));
    at = end;
  }
  return [counts, text.slice(at)];
}

export function packDoubles(numbers: readonly number[]): string {
  const bytes = Buffer.alloc(8 * numbers.length);
  for (const [index, number] of numbers.entries()) bytes.writeDoubleLE(number, 8 * index);
  return bytes.toString("latin1");
}

export function unpackDoubles(text: string): number[] {
  const bytes = Buffer.from(text, "latin1");
  return Array.from({ length: bytes.length / 8 }, (_, index) => bytes.readDoubleLE(8 * index));
}
