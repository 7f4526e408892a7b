// Reads the requests of a log, to replay them in a simulation. Other lines are counted and skipped. If more than
// 1 % of the requests are unreadable, the log is rejected, because the replayed traffic would differ too much.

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
import { addTo } from "../world/sums.ts";
import { LinePrefixes } from "./line-prefixes.ts";
import { createLineReader, type LineFields, lastOf, type SkippedLine } from "./log-lines.ts";
import { formatInstant, INSTANTS, parseInstant, readOffset } from "./parse-instant.ts";

/**
 * Names of the fields to read from each line.
 * @internal
 */
export interface LogFields {
  readonly time?: string;
  /** If it is absent: "key" or "caller" if the line has it, or else the client's IP address. */
  readonly key?: string;
  /** If it is absent, each request costs 1. */
  readonly cost?: string;
  /** Receives the share of the log that has been read. */
  readonly onProgress?: (share: number) => void;
}

/**
 * The requests of a log, in the order of time.
 * @internal
 */
export interface Log {
  /** Time of the first request, in milliseconds since the epoch. */
  readonly startMs: number;
  /** The same in ISO 8601, with the log's offset from UTC. Undefined if the log has no dates. */
  readonly start: string | undefined;
  readonly format: string;
  readonly hasWholeSeconds: boolean;
  readonly requests: readonly ReplayedRequest[];
  /** The number of requests by key. */
  readonly callers: ReadonlyMap<string, number>;
  readonly lines: number;
  /** Number of skipped lines, and the problem of the first one. An unreadable request goes before other lines. */
  readonly skipped: number;
  readonly firstSkipped: string | undefined;
  /** Assumptions that may be wrong. Each follows the name of the log. */
  readonly doubts: readonly string[];
}

/** Maximum size of an unpacked log, in bytes. */
const MAX_LOG_BYTES = 512 * 1_048_576;

/** Maximum share of unreadable requests. */
const MAX_UNREADABLE = 0.01;
const LINE_FEED = 10;
/** Earlier times count from the start of a recording. */
const MIN_DATE_MS = Date.UTC(1990, 0);
/** If a log has whole seconds, the requests of a caller in one second arrive within this time, as those of a page. */
const BURST_MS = 20;
/** The key of all requests in a log without callers. */
const EVERYBODY = "all requests";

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
  let scan = scanLog(plain, fields);
  if (scan.entries.length === 0 && fields.key === undefined) {
    scan = scanLog(plain, fields, EVERYBODY);
    scan.doubts.add(
      "names no callers, so all its requests share one limit; if a field has them, choose it as the key",
    );
  }
  const { entries, lines, unreadable, skipped, firstSkipped, format, doubts } = scan;
  if (entries.length + unreadable === 0)
    return { wrong: `has no requests${firstSkipped ? `; ${firstSkipped}` : ""}` };
  if (unreadable > MAX_UNREADABLE * (unreadable + entries.length))
    return {
      wrong: `has ${unreadable} of ${lines} lines that cannot be read, more than 1 %; ${firstSkipped}`,
    };
  entries.sort((one, other) => one.atMs - other.atMs);
  const startMs = Math.floor(entries[0]!.atMs);
  const hasWholeSeconds = entries.every(({ atMs }) => atMs % 1_000 === 0);
  if (entries.at(-1)!.atMs > startMs && entries.every(({ atMs }) => atMs % 60_000 === 0))
    doubts.add("has only whole minutes, so a caller's requests in one minute count as a burst");
  const requests = entries.map(({ atMs, key, cost }) => ({ atMs: atMs - startMs, key, cost }));
  const callers = new Map<string, number>();
  for (const { key } of entries) addTo(callers, key, 1);
  return {
    startMs,
    start: startMs < MIN_DATE_MS ? undefined : formatInstant(startMs, scan.offset!),
    format,
    hasWholeSeconds,
    requests: hasWholeSeconds ? spreadSeconds(requests, BURST_MS) : requests,
    callers,
    lines,
    skipped,
    firstSkipped,
    doubts: [...doubts],
  };
}

/** @param commonKey for lines without a key. */
function scanLog(bytes: Uint8Array, fields: LogFields, commonKey?: string) {
  const names = { ...fields, commonKey };
  const readLine = createLineReader(fields.time);
  const prefixes = new LinePrefixes();
  const entries: LoggedRequest[] = [];
  const formats = new Set<string>();
  const sources = new Set<string>();
  const doubts = new Set<string>();
  const counts = { lines: 0, skipped: 0, unreadable: 0 };
  let firstSkipped: string | undefined;
  let offset: string | undefined;
  const skip = ({ problem, isRequest }: SkippedLine, number: number) => {
    if ((isRequest ? counts.unreadable : counts.skipped) === 0)
      firstSkipped = `line ${number} ${problem}`;
    counts.skipped += 1;
    counts.unreadable += Number(isRequest);
  };
  for (const { line: text, number } of readLines(bytes, fields.onProgress)) {
    const { line, times, source } = prefixes.remove(text);
    const read = times === 0 ? undefined : readLine(line);
    if (read === undefined) continue;
    counts.lines += 1;
    const entry = "problem" in read ? read : readRequest(read.fields, names, doubts);
    if ("problem" in entry) skip(entry, number);
    else if ("fields" in read) {
      for (let left = times; left > 0; left -= 1) entries.push(entry);
      formats.add(read.format);
      if (source !== undefined) sources.add(source);
      offset ??= readOffset(read.fields(fields.time ?? "time"));
    }
  }
  const writers = sources.size > 1 ? sources : formats;
  if (writers.size > 1)
    doubts.add(
      `has requests of ${[...writers].slice(0, 5).join(" and ")}; if one passes them to another, they count twice`,
    );
  const through = Array.from(prefixes.kinds, (kind) => `, through ${kind}`).join("");
  return {
    ...counts,
    entries,
    firstSkipped,
    offset,
    doubts,
    format: [...formats].join(" and ") + through,
  };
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
function* readLines(
  bytes: Uint8Array,
  onProgress: LogFields["onProgress"],
): Generator<{ readonly line: string; readonly number: number }> {
  const decoder = new TextDecoder(isUtf8(bytes) ? "utf-8" : "latin1");
  let number = 0;
  for (let start = 0; start < bytes.length; ) {
    const found = bytes.indexOf(LINE_FEED, start);
    const end = found === -1 ? bytes.length : found;
    number += 1;
    if (number % 1_000 === 0) onProgress?.(start / bytes.length);
    const line = decoder.decode(bytes.subarray(start, end)).replace(/\r$/, "");
    if (line.trim() !== "") yield { line, number };
    start = end + 1;
  }
}

function readRequest(
  read: LineFields,
  { time, key, cost, commonKey }: LogFields & { readonly commonKey: string | undefined },
  doubts: Set<string>,
): LoggedRequest | SkippedLine {
  const field = key ?? (read("key") === undefined ? "address" : "key");
  const value = read(field) ?? commonKey;
  // Replayed clients are counted as the middleware counts them.
  const address =
    field === "key" ? undefined : addressKey(String(lastOf(value)), DEFAULT_IPV6_PREFIX);
  const named = address ?? value;
  const text = typeof named === "number" ? String(named) : named;
  if (typeof text !== "string" || text.length > MAX_KEY_LENGTH) {
    const fields = key === undefined ? '"key" or "address"' : show(key);
    const problem = `has no key of 1 to ${MAX_KEY_LENGTH} characters in ${fields}, got ${show(named)}`;
    // A line without a key is another message, or a request to which the limit does not apply.
    return { problem, isRequest: named !== undefined };
  }
  const atMs = readTime(read, time, doubts);
  if (typeof atMs !== "number") return atMs;
  if (field === "address" && address === undefined && value !== commonKey)
    doubts.add(
      "has names in place of IP addresses; if those are not your callers, choose another key",
    );
  if (cost !== undefined && read(cost) === undefined)
    doubts.add(`has requests without the field ${show(cost)}, which cost 1 each`);
  if (cost === undefined && Number(read("cost") ?? 1) !== 1)
    doubts.add('has a field "cost", but each request costs 1 unless you choose that field');
  const given = cost === undefined ? 1 : (read(cost) ?? 1);
  const units = typeof given === "string" && given.trim() !== "" ? Number(given) : given;
  if (typeof units === "number" && Number.isInteger(units) && units >= 0 && units <= MAX_UNITS)
    return { atMs, key: text, cost: units };
  return {
    problem: `has no whole number of units in ${show(cost)}, got ${show(given)}`,
    isRequest: true,
  };
}

function readTime(
  read: LineFields,
  name: string | undefined,
  doubts: Set<string>,
): number | SkippedLine {
  const field = name ?? (read("time") === undefined && read("ms") !== undefined ? "ms" : "time");
  const value = read(field);
  const atMs = parseInstant(value);
  if (atMs === undefined)
    return {
      problem: `has no time in ${show(field)} ${INSTANTS}, got ${show(value)}`,
      isRequest: true,
    };
  if (/(ms|millis)$/i.test(field) && Number(value) < MIN_DATE_MS) return Number(value);
  if (atMs < MIN_DATE_MS)
    doubts.add(
      'has times that are no dates, so they are read as seconds; for milliseconds, name the field "ms"',
    );
  return atMs;
}

/**
 * Spreads the requests that a caller has in one second over `spanMs`. Each caller has its own place in all seconds, so
 * that they neither arrive together nor change their pace.
 */
export function spreadSeconds(
  requests: readonly ReplayedRequest[],
  spanMs: number,
): ReplayedRequest[] {
  const places = new Map<string, number>();
  const spread: ReplayedRequest[] = [];
  for (const [second, all] of Map.groupBy(requests, ({ atMs }) => Math.floor(atMs / 1_000))) {
    for (const [key, own] of Map.groupBy(all, ({ key }) => key)) {
      // Multiples of the golden ratio fill a range evenly.
      if (!places.has(key))
        places.set(key, Math.floor(((places.size * 0.618_034) % 1) * (1_000 - spanMs)));
      const startMs = 1_000 * second + places.get(key)!;
      for (const [rank, request] of own.entries())
        spread.push({ ...request, atMs: startMs + (spanMs * rank) / own.length });
    }
  }
  return spread.sort((one, other) => one.atMs - other.atMs);
}
