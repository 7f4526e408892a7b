// A page has the exact states of some keys in a node's store, and the registers that each state includes. Nodes copy
// pages from each other, and save them in files.

import { DEFINITIONS } from "../../../algorithms/algorithms.ts";
import { type CompiledLimit, isBucket } from "../../../algorithms/dispatch.ts";
import { startsOnRequest } from "../../../algorithms/fixed-window/arithmetic.ts";
import { MAX_LIMITS } from "../../../algorithms/limits.ts";
import { NO_METADATA } from "../../../algorithms/state/metadata.ts";
import { createState, mapLimits, widthOf } from "../../../algorithms/state/state.ts";
import { isInRange } from "../../../algorithms/token-bucket/arithmetic.ts";
import { MAX_FILL_US } from "../../../algorithms/token-bucket/bucket-limit.ts";
import { MAX_COUNTED } from "../../../policy/counted-key.ts";
import { readLimits, writeLimits } from "../../../stores/rows/limit-format.ts";
import type { KeyCount } from "../counts/counting-store.ts";
import type { Total } from "../counts/cut.ts";
import { type ByteReader, type ByteWriter, clampUnits, MalformedMessage } from "./bytes.ts";
import { COUNT_FORMS, NO_NEXT_PAGE, STATE_MARKS } from "./layout.ts";

/** The maximum length of a policy's name in a message: a name, a slash and a unit. */
export const MAX_POLICY = 64 + 1 + 64;
const MAX_LIMITS_TEXT = 400 * MAX_LIMITS;
const MAX_CACHED_LIMITS = 1_000;
/** A page of this many states takes about 5 ms to write or to apply. */
const MAX_STATES = 2_000;

export interface PageHead {
  /** The sender's wall clock, in microseconds. */
  readonly wallUs: number;
  readonly forgottenAgeMs: number;
  readonly listing: number;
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
  /** Units that the count includes beside those of registers. */
  readonly unpublished: number;
  readonly registers: readonly IncludedRegister[];
}

export interface IncludedRegister extends Total {
  /** The index of its node in the digest of the message. */
  readonly node: number;
  readonly hasReset: boolean;
}

/** Writes states until the writer has `fullAt` bytes, but at least one. */
export function writePage(
  writer: ByteWriter,
  head: PageHead,
  states: Iterator<KeyState>,
  fullAt: number,
): void {
  for (const number of [head.wallUs, head.forgottenAgeMs, head.listing, head.from])
    writeWhole(writer, number);
  writer.emptyExtension();
  let count = 0;
  let next = states.next();
  while (!next.done && (count === 0 || (count < MAX_STATES && writer.length < fullAt))) {
    writer.byte(STATE_MARKS.state);
    writeState(writer, next.value);
    writer.emptyExtension();
    count += 1;
    next = states.next();
  }
  writer.byte(STATE_MARKS.end);
  writer.number(next.done ? NO_NEXT_PAGE : head.from + count);
}

function writeState(
  writer: ByteWriter,
  { policy, key, count, unpublished, registers }: KeyState,
): void {
  writer.repeatedString(policy);
  writer.string(key);
  writer.signed(clampUnits(unpublished));
  writer.number(registers.length);
  for (const register of registers) {
    writer.number(register.node);
    writeTotal(writer, register);
    writer.boolean(register.hasReset);
  }
  const metadata = count?.metadata?.inactiveUntil ? count.metadata : undefined;
  const form = metadata === undefined ? COUNT_FORMS.plain : COUNT_FORMS.withMetadata;
  writer.byte(count === undefined ? COUNT_FORMS.unused : form);
  if (count !== undefined) writeCount(writer, count);
  if (metadata === undefined) return;
  const { inactive, merged, inactiveUntil } = metadata;
  writer.number(inactive.length);
  for (const { id, limit, numbers } of inactive) {
    writer.repeatedString(id);
    writeCount(writer, { limits: [limit], numbers, at: 0 });
  }
  for (const number of [merged.units, merged.from, merged.until, inactiveUntil])
    writeWhole(writer, number);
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

function writeCount(writer: ByteWriter, { limits, numbers, at }: KeyCount): void {
  writer.repeatedString(writeLimits(limits));
  for (let index = at, end = at + widthOf(limits); index < end; index += 1)
    writeWhole(writer, numbers[index]!);
}

/** Returns the count of an unused key. */
export function emptyCount(limits: readonly CompiledLimit[]): KeyCount {
  return { limits, numbers: new Float64Array(widthOf(limits)), at: 0 };
}

function writeWhole(writer: ByteWriter, number: number): void {
  writer.number(Math.min(Math.max(Math.round(number), 0), Number.MAX_SAFE_INTEGER));
}

/** @throws MalformedMessage if the page is invalid. */
export function readPage(reader: ByteReader, skipsStates: boolean): StatePage {
  const wallUs = reader.number();
  const forgottenAgeMs = reader.number();
  const listing = reader.number();
  const from = reader.number();
  reader.skipExtension();
  const states: KeyState[] = [];
  if (skipsStates) return { wallUs, forgottenAgeMs, listing, from, states, next: NO_NEXT_PAGE };
  while (reader.byte() === STATE_MARKS.state) {
    states.push(readState(reader));
    reader.skipExtension();
  }
  return { wallUs, forgottenAgeMs, listing, from, states, next: reader.number() };
}

function readState(reader: ByteReader): KeyState {
  const policy = reader.repeatedString(MAX_POLICY);
  const key = reader.string(MAX_COUNTED);
  const unpublished = reader.signed();
  const registers: IncludedRegister[] = [];
  for (let left = reader.number(); left > 0; left -= 1) {
    const node = reader.number();
    const { id, version, units } = readTotal(reader);
    registers.push({ node, id, version, units, hasReset: reader.boolean() });
  }
  const form = reader.byte();
  const count = form === COUNT_FORMS.unused ? undefined : readCount(reader);
  if (form !== COUNT_FORMS.withMetadata) return { policy, key, unpublished, registers, count };
  const inactive = Array.from({ length: reader.count(2 * MAX_LIMITS, 4) }, () => {
    const id = reader.repeatedString(MAX_LIMITS_TEXT);
    const { limits, numbers } = readCount(reader);
    return { id, limit: limits[0]!, numbers, entries: undefined };
  });
  const merged = { units: reader.number(), from: reader.number(), until: reader.number() };
  const metadata = { ...NO_METADATA, inactive, merged, inactiveUntil: reader.number() };
  return { policy, key, unpublished, registers, count: { ...count!, metadata } };
}

/** Caches parsed limits, so that keys with equal limits share one array and their table stores it only once. */
const limitsByText = new Map<string, readonly CompiledLimit[]>();

function readCount(reader: ByteReader): KeyCount {
  const text = reader.repeatedString(MAX_LIMITS_TEXT);
  if (limitsByText.size > MAX_CACHED_LIMITS) limitsByText.clear();
  const limits = limitsByText.get(text) ?? limitsByText.set(text, parseLimits(text)).get(text)!;
  const count = emptyCount(limits);
  for (let at = 0; at < count.numbers.length; at += 1) count.numbers[at] = reader.number();
  mapLimits(limits, createState(count.numbers, 0), (limit, state) => {
    if (isBucket(limit) && !isInRange(limit, state))
      throw new MalformedMessage("a bucket is out of range");
  });
  return count;
}

function parseLimits(text: string): CompiledLimit[] {
  try {
    const limits = readLimits(text);
    if (limits.length <= MAX_LIMITS && limits.every(isValid) && writeLimits(limits) === text)
      return limits;
  } catch {
    // Fall through to the error below.
  }
  throw new MalformedMessage("invalid limits");
}

function isValid(limit: CompiledLimit): boolean {
  const isWhole = (number: number, min: number) => Number.isSafeInteger(number) && number >= min;
  if (!DEFINITIONS[limit.algorithm].additive || !isWhole(limit.limit, 0)) return false;
  if (!isBucket(limit)) return isWhole(limit.windowUs, 1) && !startsOnRequest(limit);
  const isExact = limit.limit * limit.units <= 2 ** 52 && limit.windowUs <= MAX_FILL_US;
  return isExact && isWhole(limit.units, 1) && isWhole(limit.periodUs, 1);
}
