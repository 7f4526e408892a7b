// Writes and reads a page: the exact states of some keys in a node's store. Nodes copy pages from each other in a state
// transfer, and save them in files. Each state names the registers (the nodes' running totals) whose units it includes,
// so that the receiver counts none of them twice.
//
//   page     head │ (mark, state)… │ end mark │ offset of the next page
//   state    policy │ key │ unpublished │ registers… │ form │ count, unless unused │ metadata, if the form has it
//   count    the limits as a string │ the numbers of their state

import { DEFINITIONS } from "../../../algorithms/algorithms.ts";
import { type CompiledLimit, isBucket } from "../../../algorithms/dispatch.ts";
import { startsOnRequest } from "../../../algorithms/fixed-window/arithmetic.ts";
import { MAX_LIMITS } from "../../../algorithms/limits.ts";
import { type KeyMetadata, NO_METADATA } from "../../../algorithms/state/metadata.ts";
import { createState, mapLimits, widthOf } from "../../../algorithms/state/state.ts";
import { isInRange } from "../../../algorithms/token-bucket/arithmetic.ts";
import { MAX_FILL_US } from "../../../algorithms/token-bucket/bucket-limit.ts";
import { MAX_COUNTED } from "../../../policy/counted-key.ts";
import { readLimits, writeLimits } from "../../../stores/rows/limit-format.ts";
import type { Total } from "../counts/cut.ts";
import type { KeyCount } from "../counts/key-counts.ts";
import { type ByteReader, type ByteWriter, clampUnits, MalformedMessage } from "./bytes.ts";
import { COUNT_FORMS, MAX_POLICY_LENGTH, NO_NEXT_PAGE, STATE_MARKS } from "./layout.ts";

/** A page of this many states takes about 5 ms to write or to apply. */
const MAX_STATES_PER_PAGE = 2_000;

/** The longest string that describes one limit, and all limits of a key. */
const MAX_CHARS_PER_LIMIT = 400;
const MAX_LIMITS_CHARS = MAX_CHARS_PER_LIMIT * MAX_LIMITS;

/** A bucket's arithmetic multiplies its capacity by its refill. Up to this product, doubles keep it exact. */
const MAX_EXACT_PRODUCT = 2 ** 52;

/** After a change of its limits, a key keeps the counts of the old ones: they are "inactive". */
const MAX_INACTIVE_COUNTS = 2 * MAX_LIMITS;
const MIN_INACTIVE_BYTES = 4;

export interface PageHead {
  /** The sender's wall clock, to which the times in the states refer. */
  readonly wallUs: number;
  /** The states include the units of nodes that ended longer ago than this, although the sender has removed those. */
  readonly forgottenAgeMs: number;
  /** The id of the list of keys that the page is a part of. */
  readonly listing: number;
  /** The offset of the page in that list. */
  readonly from: number;
}

export interface StatePage extends PageHead {
  readonly states: readonly KeyState[];
  /** The offset of the next page, or NO_NEXT_PAGE. */
  readonly next: number;
}

export interface KeyState {
  readonly policy: string;
  readonly key: string;
  /** Undefined if the key is unused. */
  readonly count: KeyCount | undefined;
  /** The sender's own units that the count includes, but that are in no register yet. */
  readonly unpublished: number;
  readonly registers: readonly IncludedRegister[];
}

export interface IncludedRegister extends Total {
  /** The index of its node in the digest of the message. */
  readonly node: number;
  readonly hasReset: boolean;
}

/** Returns the count of an unused key. */
export function emptyCount(limits: readonly CompiledLimit[]): KeyCount {
  return { limits, numbers: new Float64Array(widthOf(limits)), at: 0 };
}

/** Writes states until the writer has `fullAtBytes` bytes, but at least one, so that a transfer always advances. */
export function writePage(
  writer: ByteWriter,
  head: PageHead,
  states: Iterator<KeyState>,
  fullAtBytes: number,
): void {
  writeWhole(writer, head.wallUs);
  writeWhole(writer, head.forgottenAgeMs);
  writeWhole(writer, head.listing);
  writeWhole(writer, head.from);
  writer.emptyExtension();

  let written = 0;
  let next = states.next();
  while (!next.done) {
    const isFull = written >= MAX_STATES_PER_PAGE || writer.length >= fullAtBytes;
    if (isFull && written > 0) break;

    writer.byte(STATE_MARKS.state);
    writeState(writer, next.value);
    writer.emptyExtension();
    written += 1;
    next = states.next();
  }

  writer.byte(STATE_MARKS.end);
  writer.number(next.done ? NO_NEXT_PAGE : head.from + written);
}

/** @throws MalformedMessage if the page is invalid. */
export function readPage(reader: ByteReader): StatePage {
  const head = readHead(reader);
  const states: KeyState[] = [];
  while (reader.byte() === STATE_MARKS.state) {
    states.push(readState(reader));
    reader.skipExtension();
  }
  return { ...head, states, next: reader.number() };
}

/** Reads only the head, and leaves the rest of the page in the reader. */
export function readPageWithoutStates(reader: ByteReader): StatePage {
  return { ...readHead(reader), states: [], next: NO_NEXT_PAGE };
}

function readHead(reader: ByteReader): PageHead {
  const wallUs = reader.number();
  const forgottenAgeMs = reader.number();
  const listing = reader.number();
  const from = reader.number();
  reader.skipExtension();
  return { wallUs, forgottenAgeMs, listing, from };
}

function writeState(writer: ByteWriter, state: KeyState): void {
  const { policy, key, count, unpublished, registers } = state;
  writer.repeatedString(policy);
  writer.string(key);
  writer.signed(clampUnits(unpublished));

  writer.number(registers.length);
  for (const register of registers) {
    writer.number(register.node);
    writeTotal(writer, register);
    writer.boolean(register.hasReset);
  }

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

function readState(reader: ByteReader): KeyState {
  const policy = reader.repeatedString(MAX_POLICY_LENGTH);
  const key = reader.string(MAX_COUNTED);
  const unpublished = reader.signed();

  const registers: IncludedRegister[] = [];
  for (let left = reader.number(); left > 0; left -= 1) {
    const node = reader.number();
    const { id, version, units } = readTotal(reader);
    registers.push({ node, id, version, units, hasReset: reader.boolean() });
  }

  const form = reader.byte();
  let count: KeyCount | undefined;
  if (form === COUNT_FORMS.withMetadata) {
    count = { ...readCount(reader), metadata: readMetadata(reader) };
  } else if (form !== COUNT_FORMS.unused) {
    count = readCount(reader);
  }
  return { policy, key, unpublished, registers, count };
}

export function writeTotal(writer: ByteWriter, { id, version, units }: Total): void {
  writer.number(id);
  writer.number(version - id);
  writer.signed(clampUnits(units));
}

export function readTotal(reader: ByteReader): Total {
  const id = reader.number();
  const version = id + reader.number();
  if (!Number.isSafeInteger(version)) throw new MalformedMessage("a version is too large");
  return { id, version, units: reader.signed() };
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
function writeWhole(writer: ByteWriter, number: number): void {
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
    const limits = readLimits(text);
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
