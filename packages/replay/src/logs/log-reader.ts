// Turns the lines of a log into requests. It works in two phases: first it collects a sample of lines, from which the
// fields with the key and the time are chosen. Then it reads the sample and all further lines by those fields.

import { splitLines, type TextSink } from "tidegate-schema/text";
import { type ChosenFields, chooseFields, type LogFields } from "./choose-fields.ts";
import { isSkipped, type SkippedLine, type SplitLine } from "./line-fields.ts";
import { LinePrefixes } from "./line-prefixes.ts";
import { type LineCounts, type LinePosition, LineTally } from "./line-tally.ts";
import { LineSplitter } from "./log-lines.ts";
import { RequestCollector, type SortedRequests } from "./logged-requests.ts";
import { formatInstant, MIN_DATE_MS, readOffset } from "./parse-instant.ts";
import { readRequest } from "./read-request.ts";

/** The sample begins with the first line that has fields. */
const SAMPLE_LINES = 5_000;
const MAX_LISTED_WRITERS = 5;

/**
 * The requests of a log, in the order of time.
 * @internal
 */
export interface Log extends SortedRequests, LineCounts {
  /** `startMs` in ISO 8601, with the log's offset from UTC. Undefined if the log has no dates. */
  readonly start: string | undefined;
  readonly format: string;
  /** Assumptions that may be wrong. Each is the end of a sentence that begins with the name of the log. */
  readonly doubts: readonly string[];
}

interface LogLine extends LinePosition {
  readonly content: SplitLine | SkippedLine;
  /** How often it occurred. syslog writes equal lines only once. */
  readonly times: number;
  /** The service or container that wrote it. */
  readonly source: string | undefined;
}

type ReaderPhase =
  | { readonly name: "sampling"; readonly sample: LogLine[] }
  | { readonly name: "reading"; readonly chosen: ChosenFields };

export class LogReader {
  readonly #given: LogFields;
  #phase: ReaderPhase = { name: "sampling", sample: [] };
  readonly #requests = new RequestCollector();
  readonly #prefixes = new LinePrefixes();

  // What the lines so far have shown, for the description of the log.
  readonly #formats = new Set<string>();
  readonly #sources = new Set<string>();
  readonly #doubts = new Set<string>();
  readonly #tally = new LineTally();
  /** That of the first request. */
  #utcOffset: string | undefined;

  constructor(given: LogFields) {
    this.#given = given;
  }

  /**
   * Returns a sink for the text of one file, which has its own header and line numbers.
   * @param file its name in messages, if the log has several files.
   */
  openFile(file?: string): TextSink {
    let source: string | undefined;
    let repeated = { number: 0, times: 1 };

    // The splitter may hold back a line until it has seen the next ones.
    const splitter = new LineSplitter(this.#given.time, (content, number) => {
      const times = number === repeated.number ? repeated.times : 1;
      this.#accept({ content, times, source, file, number });
    });
    const lines = splitLines(({ text, number, lineBreak }) => {
      // Files that were joined have a byte order mark each.
      const unwrapped = this.#prefixes.unwrap(text.startsWith("\ufeff") ? text.slice(1) : text);
      if (unwrapped === undefined) return;

      source = unwrapped.source;
      if (unwrapped.times > 1) repeated = { number, times: unwrapped.times };
      splitter.add({ text: unwrapped.line, number, lineBreak });
    });

    function end(): void {
      lines.end();
      splitter.end();
    }
    return { write: lines.write, end };
  }

  /** @throws RejectedLog if the log has no requests, or too many unreadable ones. */
  finish(): Log {
    if (this.#phase.name === "sampling") this.#endSampling(this.#phase.sample);
    this.#tally.validate(this.#requests.length);

    const sorted = this.#requests.finish();
    const hasDates = sorted.startMs >= MIN_DATE_MS;
    const wrappers = Array.from(this.#prefixes.kinds, (kind) => `, through ${kind}`).join("");
    return {
      ...sorted,
      start: hasDates ? formatInstant(sorted.startMs, this.#utcOffset ?? "Z") : undefined,
      format: [...this.#formats].join(" and ") + wrappers,
      ...this.#tally.report(),
      doubts: this.#listDoubts(sorted),
    };
  }

  #accept(line: LogLine): void {
    const phase = this.#phase;
    if (phase.name === "reading") this.#read(line, phase.chosen);
    else this.#addToSample(line, phase.sample);
  }

  #addToSample(line: LogLine, sample: LogLine[]): void {
    const { content } = line;
    // Other messages at the top of a log must not fill the sample.
    if (isSkipped(content) && sample.length === 0) {
      this.#tally.addSkipped(line, content);
      return;
    }
    sample.push(line);
    if (sample.length === SAMPLE_LINES || hasFixedFields(content)) this.#endSampling(sample);
  }

  #endSampling(sample: readonly LogLine[]): void {
    const lines = sample.map(({ content }) => content).filter((content) => "fields" in content);
    const { choice: chosen, doubts } = chooseFields(lines, this.#given);
    for (const doubt of doubts) this.#doubts.add(doubt);

    this.#phase = { name: "reading", chosen };
    for (const line of sample) this.#read(line, chosen);
  }

  #read(line: LogLine, chosen: ChosenFields): void {
    const { content, times, source } = line;
    if (isSkipped(content)) {
      this.#tally.addSkipped(line, content);
      return;
    }
    const request = readRequest(content.fields, chosen, this.#doubts);
    if (isSkipped(request)) {
      this.#tally.addSkipped(line, request);
      return;
    }

    this.#tally.addRead();
    for (let copy = 0; copy < times; copy += 1) this.#requests.add(request);
    this.#formats.add(content.format);
    if (source !== undefined) this.#sources.add(source);
    this.#utcOffset ??= readOffset(content.fields(chosen.time));
  }

  #listDoubts({ durationMs }: SortedRequests): string[] {
    const doubts = [...this.#doubts];

    // Several services, or failing that several formats, suggest that a proxy and its backend have both logged here.
    const writers = this.#sources.size > 1 ? this.#sources : this.#formats;
    if (writers.size > 1) {
      const names = [...writers].slice(0, MAX_LISTED_WRITERS).join(" and ");
      doubts.push(`has requests of ${names}; if one passes them to another, they count twice`);
    }
    if (this.#requests.hasWholeMinutes && durationMs >= 60_000) {
      doubts.push("has only whole minutes, so a caller's requests in one minute count as a burst");
    }
    return doubts;
  }
}

/** A line in the text format of a server has no names to choose from, so it ends the sample at once. */
function hasFixedFields(content: LogLine["content"]): boolean {
  return (
    "fields" in content && content.names.length === 0 && content.fields("address") !== undefined
  );
}
