// Writes and reads the count of one key, exactly as the memory store has it. A count carries its own limits, because
// the reader may have other ones. It may also be forged, so the reader checks the limits and the numbers.
//
//   unused key       form
//   plain            form │ limits, as a string │ the numbers of their state
//   with metadata    form │ limits, as a string │ the numbers of their state │ the counts of earlier limits

import { DEFINITIONS } from "../../../algorithms/algorithms.ts";
import { type CompiledLimit, isBucket } from "../../../algorithms/dispatch.ts";
import { startsOnRequest } from "../../../algorithms/fixed-window/arithmetic.ts";
import { MAX_LIMITS, withCounters } from "../../../algorithms/limits.ts";
import { type KeyMetadata, NO_METADATA } from "../../../algorithms/state/metadata.ts";
import { createState, mapLimits, widthOf } from "../../../algorithms/state/state.ts";
import { MAX_FILL_US } from "../../../algorithms/token-bucket/bucket-limit.ts";
import { isInRange } from "../../../algorithms/token-bucket/bucket-state.ts";
import { readLimits, writeLimits } from "../../../policy/limit-format.ts";
import type { KeyCount } from "../counts/key-counts.ts";
import { type ByteReader, type ByteWriter, MalformedMessage } from "./bytes.ts";
import { COUNT_FORMS } from "./layout.ts";

/** The longest string that describes one limit, and all limits of a key. */
const MAX_CHARS_PER_LIMIT = 400;
const MAX_LIMITS_CHARS = MAX_CHARS_PER_LIMIT * MAX_LIMITS;

/** A bucket's arithmetic multiplies its capacity by its refill. Up to this product, doubles keep it exact. */
const MAX_EXACT_PRODUCT = 2 ** 52;

/** After a change of its limits, a key keeps the counts of the old ones: they are "inactive". */
const MAX_INACTIVE_COUNTS = 2 * MAX_LIMITS;
const MIN_INACTIVE_BYTES = 4;

/** @param count undefined for an unused key. */
export function writeKeyCount(writer: ByteWriter, count: KeyCount | undefined): void {
  if (count === undefined) {
    writer.byte(COUNT_FORMS.unused);
  } else if (count.metadata?.inactiveUntil) {
    writer.byte(COUNT_FORMS.withMetadata);
    writeCount(writer, count);
    writeMetadata(writer, count.metadata);
  } else {
    writer.byte(COUNT_FORMS.plain);
    writeCount(writer, count);
  }
}

/** @throws MalformedMessage if the count is invalid. */
export function readKeyCount(reader: ByteReader): KeyCount | undefined {
  const form = reader.byte();
  if (form === COUNT_FORMS.unused) return undefined;

  const count = readCount(reader);
  return form === COUNT_FORMS.withMetadata ? { ...count, metadata: readMetadata(reader) } : count;
}

/** Returns the count of an unused key. */
export function emptyCount(limits: readonly CompiledLimit[]): KeyCount {
  return { limits, numbers: new Float64Array(widthOf(limits)), at: 0 };
}

/** Writes the counts that a key keeps of limits that are not in force. */
function writeMetadata(writer: ByteWriter, { inactive, merged, inactiveUntil }: KeyMetadata): void {
  writer.number(inactive.length);
  for (const { id, limit, numbers } of inactive) {
    writer.repeatedString(id);
    writeCount(writer, { limits: [limit], numbers, at: 0 });
  }

  // `merged` is one upper bound for all such counts that found no room in the list.
  writeWhole(writer, merged.units);
  writeWhole(writer, merged.from);
  writeWhole(writer, merged.until);
  writeWhole(writer, inactiveUntil);
}

function readMetadata(reader: ByteReader): KeyMetadata {
  const inactive = Array.from(
    { length: reader.count(MAX_INACTIVE_COUNTS, MIN_INACTIVE_BYTES) },
    () => {
      const id = reader.repeatedString(MAX_LIMITS_CHARS);
      const { limits, numbers } = readCount(reader);
      return { id, limit: limits[0]!, numbers, entries: undefined };
    },
  );

  const merged = { units: reader.number(), from: reader.number(), until: reader.number() };
  return { ...NO_METADATA, inactive, merged, inactiveUntil: reader.number() };
}

function writeCount(writer: ByteWriter, { limits, numbers, at }: KeyCount): void {
  writer.repeatedString(writeLimits(limits));
  const end = at + widthOf(limits);
  for (let index = at; index < end; index += 1) {
    writeWhole(writer, numbers[index]!);
  }
}

function readCount(reader: ByteReader): KeyCount {
  const limits = parseLimitsCached(reader.repeatedString(MAX_LIMITS_CHARS));
  const count = emptyCount(limits);
  for (let at = 0; at < count.numbers.length; at += 1) {
    count.numbers[at] = reader.number();
  }

  mapLimits(limits, createState(count.numbers, 0), (limit, state) => {
    if (isBucket(limit) && !isInRange(limit, state)) {
      throw new MalformedMessage("a bucket is out of range");
    }
  });
  return count;
}

/** Writes the nearest number that the format can carry. */
export function writeWhole(writer: ByteWriter, number: number): void {
  writer.number(Math.min(Math.max(Math.round(number), 0), Number.MAX_SAFE_INTEGER));
}

/** Lets keys with equal limits share one array, so that their table in the store keeps it only once. */
const limitsByText = new Map<string, readonly CompiledLimit[]>();
const MAX_CACHED_LIMITS = 1_000;

function parseLimitsCached(text: string): readonly CompiledLimit[] {
  if (limitsByText.size > MAX_CACHED_LIMITS) {
    limitsByText.clear();
  }

  let limits = limitsByText.get(text);
  if (limits === undefined) {
    limits = parseLimits(text);
    limitsByText.set(text, limits);
  }
  return limits;
}

/** The string may be forged. So it must have supported limits, in exactly the form that we would write. */
function parseLimits(text: string): CompiledLimit[] {
  try {
    const limits = readLimits(text).map(withCounters);
    const areSupported = limits.length <= MAX_LIMITS && limits.every(isSupported);
    if (areSupported && writeLimits(limits) === text) return limits;
  } catch {
    // Fall through to the error below.
  }
  throw new MalformedMessage("invalid limits");
}

/** Whether gossip can add up the counts of a limit, and its numbers keep the arithmetic exact. */
function isSupported(limit: CompiledLimit): boolean {
  if (!DEFINITIONS[limit.algorithm].additive || !isWholeFrom(0, limit.limit)) return false;
  if (!isBucket(limit)) return isWholeFrom(1, limit.windowUs) && !startsOnRequest(limit);

  const isExact = limit.limit * limit.units <= MAX_EXACT_PRODUCT && limit.windowUs <= MAX_FILL_US;
  return isExact && isWholeFrom(1, limit.units) && isWholeFrom(1, limit.periodUs);
}

function isWholeFrom(min: number, number: number): boolean {
  return Number.isSafeInteger(number) && number >= min;
}
