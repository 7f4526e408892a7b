// Reads the requests of a log, to replay them in a simulation. Other lines are counted and skipped. If more than
// 1 % of the requests are unreadable, the log is rejected, because the replayed traffic would differ too much.

import { gunzipSync } from "node:zlib";
import { whyUnreadable } from "tidegate-schema";
import { chooseFields, type LogFields, RejectedLog } from "./choose-fields.ts";
import { LinePrefixes } from "./line-prefixes.ts";
import { isGzip, splitLines, unpack } from "./log-bytes.ts";
import { createLineReader, type SkippedLine, type SplitLine } from "./log-lines.ts";
import { type LoggedRequest, LoggedRequests } from "./logged-requests.ts";
import { formatInstant, MIN_DATE_MS, readOffset } from "./parse-instant.ts";
import { type ChosenFields, readRequest } from "./read-request.ts";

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
  /** Time from the first request to the last. */
  readonly durationMs: number;
  readonly requests: Iterable<LoggedRequest> & { readonly length: number };
  /** Those of some callers. With "evenly", a caller's requests in one whole second are no burst. */
  requestsOf(keys: ReadonlySet<string>, spread?: "evenly"): Iterable<LoggedRequest>;
  /** The number of requests by key. */
  readonly callers: ReadonlyMap<string, number>;
  readonly lines: number;
  /** Number of skipped lines, and the problem of the first one. An unreadable request goes before other lines. */
  readonly skipped: number;
  readonly firstSkipped: string | undefined;
  /** Assumptions that may be wrong. Each follows the name of the log. */
  readonly doubts: readonly string[];
}

/** Maximum size of a log that is unpacked in one piece, in bytes. */
const MAX_LOG_BYTES = 512 * 1_048_576;
const CHUNK_BYTES = 65_536;
/** Maximum share of unreadable requests. */
const MAX_UNREADABLE = 0.01;
/** The fields are chosen from this number of lines, counted from the first line that has fields. */
const SAMPLE_LINES = 5_000;

interface Line {
  readonly read: SplitLine | SkippedLine;
  readonly times: number;
  readonly source: string | undefined;
  readonly file: string | undefined;
  readonly number: number;
}

/** Reads a log, plain or packed with gzip. If it is rejected, `wrong` is the reason, such as "has no requests". */
export function readLog(
  bytes: Uint8Array,
  fields: LogFields = {},
): Log | { readonly wrong: string } {
  let plain = bytes;
  try {
    if (isGzip(bytes)) plain = gunzipSync(bytes, { maxOutputLength: MAX_LOG_BYTES });
  } catch {
    return {
      wrong: `must be a text file of at most ${MAX_LOG_BYTES} bytes, or a gzip file of one`,
    };
  }
  try {
    const reader = new LogReader(fields);
    const lines = reader.openFile();
    for (let at = 0; at < plain.length; at += CHUNK_BYTES)
      lines.write(plain.subarray(at, at + CHUNK_BYTES));
    lines.end();
    return reader.finish();
  } catch (error) {
    return explain(error);
  }
}

/**
 * Like `readLog`, for files of any size that form one log. `file` is set if only that file is at fault.
 * @internal
 */
export async function streamLog(
  files: readonly string[],
  open: (file: string) => AsyncGenerator<Uint8Array>,
  fields: LogFields,
): Promise<Log | { readonly wrong: string; readonly file?: string | undefined }> {
  const reader = new LogReader(fields);
  let file: string | undefined;
  try {
    // Patterns such as *.log and access* can match the same file.
    for (file of new Set(files)) {
      const lines = reader.openFile(files.length > 1 ? file : undefined);
      for await (const chunk of unpack(open(file))) lines.write(chunk);
      lines.end();
    }
    file = undefined;
    return reader.finish();
  } catch (error) {
    return { ...explain(error), file };
  }
}

function explain(error: unknown) {
  return {
    wrong: error instanceof RejectedLog ? error.message : `cannot be read: ${whyUnreadable(error)}`,
  };
}

/** The text format of a server has fixed fields, so it needs no sample. */
function isUnambiguous(read: Line["read"]): boolean {
  return "fields" in read && read.names.length === 0 && read.fields("address") !== undefined;
}

class LogReader {
  readonly #given: LogFields;
  readonly #requests = new LoggedRequests();
  readonly #prefixes = new LinePrefixes();
  readonly #formats = new Set<string>();
  readonly #sources = new Set<string>();
  readonly #doubts = new Set<string>();
  readonly #counts = { lines: 0, skipped: 0, unreadable: 0 };
  /** These lines wait until the fields are chosen. */
  readonly #sample: Line[] = [];
  #fields: ChosenFields | undefined;
  #firstSkipped: string | undefined;
  #offset: string | undefined;

  constructor(given: LogFields) {
    this.#given = given;
  }

  /** Each file has its own header and line numbers. */
  openFile(file?: string) {
    const readLine = createLineReader(this.#given.time);
    return splitLines((text, number) => {
      const { line, times, source } = this.#prefixes.remove(text);
      const read = times === 0 ? undefined : readLine(line);
      if (read === undefined) return;
      const next = { read, times, source, file, number };
      if (this.#fields || ("problem" in read && this.#sample.length === 0)) this.#add(next);
      else if (this.#sample.push(next) === SAMPLE_LINES || isUnambiguous(read)) this.#addSample();
    });
  }

  #addSample(): void {
    const sample = this.#sample.map(({ read }) => read).filter((read) => "fields" in read);
    this.#fields = { ...this.#given, ...chooseFields(sample, this.#given, this.#doubts) };
    for (const line of this.#sample.splice(0)) this.#add(line);
  }

  #add({ read, times, source, file, number }: Line): void {
    const counts = this.#counts;
    counts.lines += 1;
    const entry = "problem" in read ? read : readRequest(read.fields, this.#fields!, this.#doubts);
    if ("problem" in entry) {
      if ((entry.isRequest ? counts.unreadable : counts.skipped) === 0)
        this.#firstSkipped = `line ${number}${file ? ` of ${file}` : ""} ${entry.problem}`;
      counts.skipped += 1;
      counts.unreadable += Number(entry.isRequest);
    } else if ("fields" in read) {
      for (let left = times; left > 0; left -= 1) this.#requests.add(entry);
      this.#formats.add(read.format);
      if (source !== undefined) this.#sources.add(source);
      this.#offset ??= readOffset(read.fields(this.#fields!.time));
    }
  }

  finish(): Log {
    if (this.#fields === undefined) this.#addSample();
    const { lines, skipped, unreadable } = this.#counts;
    const firstSkipped = this.#firstSkipped;
    const total = this.#requests.length + unreadable;
    if (total === 0)
      throw new RejectedLog(`has no requests${firstSkipped ? `; ${firstSkipped}` : ""}`);
    if (unreadable > MAX_UNREADABLE * total)
      throw new RejectedLog(
        `has ${unreadable} of ${lines} lines that cannot be read, more than 1 %; ${firstSkipped}`,
      );
    const sorted = this.#requests.finish();
    const doubts = [...this.#doubts];
    const writers = this.#sources.size > 1 ? this.#sources : this.#formats;
    if (writers.size > 1)
      doubts.push(
        `has requests of ${[...writers].slice(0, 5).join(" and ")}; if one passes them to another, they count twice`,
      );
    if (this.#requests.hasWholeMinutes && sorted.durationMs >= 60_000)
      doubts.push("has only whole minutes, so a caller's requests in one minute count as a burst");
    const through = Array.from(this.#prefixes.kinds, (kind) => `, through ${kind}`).join("");
    return {
      ...sorted,
      start:
        sorted.startMs < MIN_DATE_MS ? undefined : formatInstant(sorted.startMs, this.#offset!),
      format: [...this.#formats].join(" and ") + through,
      lines,
      skipped,
      firstSkipped,
      doubts,
    };
  }
}
