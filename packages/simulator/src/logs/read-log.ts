// Reads the requests of a log, to replay them in a simulation. Unreadable lines are counted and skipped. If more than
// 1 % are unreadable, the log is rejected, because the replayed traffic would be too different.

import { isUtf8 } from "node:buffer";
import { gunzipSync } from "node:zlib";
import {
  addressKey,
  DEFAULT_IPV6_PREFIX,
  MAX_KEY_LENGTH,
  MAX_UNITS,
  show,
} from "tidegate/internal/options";
import type { ReplayedRequest } from "../scenario/replay.ts";
import { createLineReader, type LineFields } from "./log-lines.ts";
import { INSTANTS, parseInstant } from "./parse-instant.ts";

/**
 * Names of the fields to read from each line.
 * @internal
 */
export interface LogFields {
  readonly time?: string;
  /** If it is absent: "key" if the line has it, or else the client's IP address. */
  readonly key?: string;
  /** If it is absent, each request costs 1. */
  readonly cost?: string;
}

/**
 * The requests of a log, in the order of time.
 * @internal
 */
export interface Log {
  /** Time of the first request, in milliseconds since the epoch. */
  readonly startMs: number;
  readonly requests: readonly ReplayedRequest[];
  readonly lines: number;
  /** Number of skipped lines, and below it the problem of the first one. */
  readonly unreadable: number;
  readonly firstUnreadable: string | undefined;
}

/** Maximum size of an unpacked log, in bytes. */
const MAX_LOG_BYTES = 512 * 1_048_576;

/** Maximum share of unreadable lines. */
const MAX_UNREADABLE = 0.01;
const LINE_FEED = 10;

type LoggedRequest = Required<ReplayedRequest>;

/** Reads a log, plain or packed with gzip. If it is rejected, `wrong` is the reason, such as "has no requests". */
export function readLog(
  bytes: Uint8Array,
  fields: LogFields = {},
): Log | { readonly wrong: string } {
  const plain = unpack(bytes);
  if (plain === undefined || plain.length > MAX_LOG_BYTES) {
    return {
      wrong: `must be a text file of at most ${MAX_LOG_BYTES} bytes, or a gzip file of one`,
    };
  }
  const readLine = createLineReader(fields.time);
  const entries: LoggedRequest[] = [];
  let lines = 0;
  let unreadable = 0;
  let firstUnreadable: string | undefined;
  for (const { line, number } of linesOf(plain)) {
    const read = readLine(line);
    if (read === undefined) continue;
    lines += 1;
    const entry = typeof read === "string" ? read : entryOf(read, fields);
    if (typeof entry !== "string") {
      entries.push(entry);
      continue;
    }
    unreadable += 1;
    firstUnreadable ??= `line ${number} ${entry}`;
  }
  if (unreadable > MAX_UNREADABLE * lines || entries.length === 0) {
    const said =
      lines === 0
        ? "has no requests"
        : `has ${unreadable} of ${lines} lines that cannot be read, more than 1 %; ${firstUnreadable}`;
    return { wrong: said };
  }
  const requests = relative(entries);
  return { startMs: entries[0]!.atMs, requests, lines, unreadable, firstUnreadable };
}

function unpack(bytes: Uint8Array): Uint8Array | undefined {
  if (bytes[0] !== 0x1f || bytes[1] !== 0x8b) return bytes;
  try {
    return gunzipSync(bytes, { maxOutputLength: MAX_LOG_BYTES });
  } catch {
    return undefined;
  }
}

/** Yields the lines that are not blank. A log that is not valid UTF-8 is read as Latin-1. */
function* linesOf(
  bytes: Uint8Array,
): Generator<{ readonly line: string; readonly number: number }> {
  const decoder = new TextDecoder(isUtf8(bytes) ? "utf-8" : "latin1");
  let number = 0;
  for (let start = 0; start < bytes.length; ) {
    const found = bytes.indexOf(LINE_FEED, start);
    const end = found === -1 ? bytes.length : found;
    number += 1;
    const line = decoder.decode(bytes.subarray(start, end)).replace(/\r$/, "");
    if (line.trim() !== "") yield { line, number };
    start = end + 1;
  }
}

/** Returns the request in a line, or a description of the problem. */
function entryOf(
  read: LineFields,
  { time = "time", key, cost }: LogFields,
): LoggedRequest | string {
  const atMs = parseInstant(read(time));
  if (atMs === undefined)
    return `has no time in ${show(time)} ${INSTANTS}, got ${show(read(time))}`;
  const field = key ?? (read("key") === undefined ? "address" : "key");
  const value = read(field);
  const isAddress = field === "address" && typeof value === "string";
  // Replayed clients are counted as the middleware counts them.
  const named = isAddress ? (addressKey(value, DEFAULT_IPV6_PREFIX) ?? value) : value;
  const text = typeof named === "number" ? String(named) : named;
  if (typeof text !== "string" || text === "" || text.length > MAX_KEY_LENGTH) {
    const fields = key === undefined ? '"key" or "address"' : show(key);
    return `has no key of 1 to ${MAX_KEY_LENGTH} characters in ${fields}, got ${show(named)}`;
  }
  const given = cost === undefined ? 1 : (read(cost) ?? 1);
  const units = typeof given === "string" && given.trim() !== "" ? Number(given) : given;
  if (typeof units === "number" && Number.isInteger(units) && units >= 0 && units <= MAX_UNITS) {
    return { atMs, key: text, cost: units };
  }
  return `has no whole number of units in ${show(cost)}, got ${show(given)}`;
}

/**
 * Sorts the requests and makes their times relative to the first. If all times are whole seconds, the requests of a
 * second are spread evenly over it. Otherwise they would all arrive at once.
 */
function relative(entries: LoggedRequest[]): ReplayedRequest[] {
  entries.sort((one, other) => one.atMs - other.atMs);
  const firstMs = entries[0]!.atMs;
  if (entries.some(({ atMs }) => atMs % 1_000 !== 0)) {
    return entries.map(({ atMs, key, cost }) => ({ atMs: atMs - firstMs, key, cost }));
  }
  const counts = new Map<number, number>();
  for (const { atMs } of entries) counts.set(atMs, (counts.get(atMs) ?? 0) + 1);
  let rank = 0;
  return entries.map(({ atMs, key, cost }, index) => {
    rank = entries[index - 1]?.atMs === atMs ? rank + 1 : 0;
    return { atMs: atMs - firstMs + (1_000 * rank) / counts.get(atMs)!, key, cost };
  });
}
