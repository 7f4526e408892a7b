// Splits the lines of a log into named fields. Users need not name the format: a line is JSON, or in the text format of
// a server, or it is the header of a table to which all further lines belong.

import {
  type BrokenRow,
  findHeader,
  type Header,
  isBlank,
  isUnquotedNull,
  MAX_TITLE_LINES,
  type Row,
  RowReader,
} from "tidegate-schema/table";
import type { Line } from "tidegate-schema/text";
import { splitCaddyConsole, splitJsonLine, splitPrefixedJson } from "./json-lines.ts";
import {
  CONVERT_THE_LOG,
  MILLISECOND_NAMES,
  type SkippedLine,
  type SplitLine,
  TIME_NAMES,
  withStandardNames,
} from "./line-fields.ts";
import { parseInstant } from "./parse-instant.ts";
import { splitServerLine } from "./server-formats.ts";

const UNKNOWN_FORMAT =
  "is neither JSON nor in a format of Apache, nginx, HAProxy, Envoy, Istio, AWS load balancers or CloudFront; " +
  `${CONVERT_THE_LOG}, or name the time column of a table with --time`;
const IN_JSON_ARRAY = `is part of a JSON array; write each request on a line, as jq -c ".[]" does`;
const IN_JSON_OBJECT = "begins a JSON object with several lines; write it on one, as jq -c does";
const NOT_TEXT = "has null bytes; save the log as text in UTF-8";

const REQUEST_LINE = /"[A-Z]+ \S+ HTTP\//;
const W3C_HEADER = /^#fields: *(?<columns>.*)$/;
/** A cell may be in quotes. A quote within them is doubled. */
const W3C_CELL_AFTER_SPACE = / (?:"((?:[^"]|"")*)"(?= |$)|([^ ]*))/g;
const W3C_CELL_AFTER_TAB = /\t(?:"((?:[^"]|"")*)"(?=\t|$)|([^\t]*))/g;
/** The first line of an array, or an element with its comma. */
const ARRAY_LINE = /^\s*(?:\[\s*(?:\{|$)|\{.*\},\s*$)/;
/** A date or a time of day, in any notation. */
const DATE_CELL = /\d[-./:]\d+[-./:]\d|^\d+:\d\d|\d,? \d{4}$|^\d+ \w+ \d{4}/;

type Content = SplitLine | SkippedLine;

/** A line that names a time column. It is the header once a row has a time there: "Date,March 2026" is a title. */
class HeaderCandidate {
  readonly header: Header;
  readonly line: Line;
  readonly linesBelow: Line[] = [];
  readonly #rows: RowReader;
  #isConfirmed = false;

  constructor(header: Header, line: Line, hasTime: (row: Row | BrokenRow) => boolean) {
    this.header = header;
    this.line = line;
    this.#rows = new RowReader(header, (row) => {
      this.#isConfirmed ||= hasTime(row);
    });
  }

  get isConfirmed(): boolean {
    return this.#isConfirmed;
  }

  get isInQuotes(): boolean {
    return this.#rows.isInQuotes;
  }

  add(line: Line): void {
    this.linesBelow.push(line);
    this.#rows.add(line);
  }
}

/** Takes the lines of one file, in order. A header, a title or a comment has no content. */
export class LineSplitter {
  readonly #timeColumns: readonly string[];
  readonly #onContent: (content: Content, line: number) => void;
  #w3cColumns: readonly string[] | undefined;
  #rows: RowReader | undefined;
  #candidate: HeaderCandidate | undefined;
  /** The unknown lines at the top, which may be the title of a table. Undefined once it is clear that they are not. */
  #title: Line[] | undefined = [];

  /** @param timeColumn the name of the column with the time, if it is unusual. */
  constructor(timeColumn: string | undefined, onContent: (content: Content, line: number) => void) {
    this.#timeColumns = [(timeColumn ?? "time").toLowerCase(), ...TIME_NAMES, ...MILLISECOND_NAMES];
    this.#onContent = onContent;
  }

  add(line: Line): void {
    const { text, number } = line;
    if (this.#rows?.isInQuotes) this.#rows.add(line);
    else if (this.#candidate?.isInQuotes) this.#addBelow(this.#candidate, line);
    else if (isComment(line)) this.#addComment(line);
    else if (isBlank(text)) return;
    else if (this.#w3cColumns) this.#onContent(splitW3cRow(text, this.#w3cColumns), number);
    else if (this.#rows) this.#rows.add(line);
    else if (this.#candidate) this.#addBelow(this.#candidate, line);
    else this.#addWithoutTable(line);
  }

  end(): void {
    while (this.#candidate) this.#settle(this.#candidate);
    this.#rejectTitle();
    this.#rows?.end();
  }

  /** A comment may be a header, as in "#,time,ip". The rows below it decide. */
  #addComment(line: Line): void {
    this.#w3cColumns = readW3cHeader(line.text) ?? this.#w3cColumns;
    const mayOpenTable = this.#title !== undefined && this.#w3cColumns === undefined;
    const header = mayOpenTable ? this.#findHeader(line.text) : undefined;
    if (header === undefined || header.columns.length === 1) return;

    if (this.#candidate) this.#addBelow(this.#candidate, line);
    else this.#candidate = new HeaderCandidate(header, line, (row) => this.#hasTime(row));
  }

  #addWithoutTable(line: Line): void {
    const { text } = line;
    const content =
      splitJsonLine(text) ??
      splitServerLine(text) ??
      splitCaddyConsole(text) ??
      splitPrefixedJson(text, this.#timeColumns);
    const header = content ? undefined : this.#findHeader(text);

    if (header) {
      this.#candidate = new HeaderCandidate(header, line, (row) => this.#hasTime(row));
    } else if (content) {
      this.#rejectTitle();
      this.#onContent(content, line.number);
    } else {
      this.#addUnknown(line);
    }
  }

  #addUnknown(line: Line): void {
    if (this.#title && this.#title.length < MAX_TITLE_LINES) {
      this.#title.push(line);
    } else {
      this.#rejectTitle();
      this.#onContent(explainUnknown(line.text), line.number);
    }
  }

  #addBelow(candidate: HeaderCandidate, line: Line): void {
    const other = candidate.isInQuotes ? undefined : this.#findHeader(line.text);
    candidate.add(line);

    const isReplaced = other && other.columns.join() !== candidate.header.columns.join();
    const isOverdue = candidate.linesBelow.length > MAX_TITLE_LINES && !candidate.isInQuotes;
    if (candidate.isConfirmed || isOverdue) this.#settle(candidate);
    else if (isReplaced) this.#settle(candidate, false);
  }

  /** Even if no row has a time, a candidate without a date is the header. Each row then gets its own message. */
  #settle(candidate: HeaderCandidate, mayBeHeader = true): void {
    const { header, line, linesBelow, isConfirmed } = candidate;
    const hasDate = header.columns.some((name) => DATE_CELL.test(name));
    this.#candidate = undefined;

    if (isConfirmed || (mayBeHeader && !hasDate && !isComment(line))) this.#openTable(header);
    else if (!isComment(line)) this.#addUnknown(line);
    for (const below of linesBelow) this.add(below);
  }

  /** One of the columns must be named like a time. */
  #findHeader(text: string): Header | undefined {
    return findHeader(text, (columns) => columns.some((name) => this.#timeColumns.includes(name)));
  }

  #hasTime(row: Row | BrokenRow): boolean {
    if ("problem" in row) return false;

    const [timeColumn = ""] = this.#timeColumns.filter((name) => row.columns.includes(name));
    return parseInstant(row.cells[row.columns.indexOf(timeColumn)]) !== undefined;
  }

  #openTable(header: Header): void {
    const format = header.delimiter === "\t" ? "tab-separated" : "CSV";

    // In a file that was sorted, rows may stand above the header. Unlike a title, they have a time in its column.
    const above = new RowReader(header, (row) => {
      if (this.#hasTime(row)) this.#onContent(splitRow(row, format), row.line);
    });
    for (const line of this.#title ?? []) above.add(line);
    above.end();

    this.#title = undefined;
    this.#rows = new RowReader(header, (row) => this.#onContent(splitRow(row, format), row.line));
  }

  #rejectTitle(): void {
    if (this.#title === undefined) return;
    for (const { text, number } of this.#title) this.#onContent(explainUnknown(text), number);
    this.#title = undefined;
  }
}

function isComment({ text }: Line): boolean {
  return text.startsWith("#");
}

function explainUnknown(text: string): SkippedLine {
  const isRequest = text.startsWith('{"') || REQUEST_LINE.test(text);
  if (ARRAY_LINE.test(text)) return { problem: IN_JSON_ARRAY, isRequest };
  if (text.trim() === "{") return { problem: IN_JSON_OBJECT, isRequest };
  return { problem: text.includes("\0") ? NOT_TEXT : UNKNOWN_FORMAT, isRequest };
}

function splitRow(row: Row | BrokenRow, format: string): Content {
  if ("problem" in row) return { problem: row.problem, isRequest: true };

  const { columns, cells } = row;
  const read = (name: string) => {
    const index = columns.indexOf(name);
    return index < 0 || isUnquotedNull(row, index) ? undefined : cells[index];
  };
  return { format, names: columns, fields: withStandardNames(read) };
}

/** The W3C format is that of CloudFront, which separates values by tabs, and of IIS, which uses spaces. */
function readW3cHeader(text: string): string[] | undefined {
  return W3C_HEADER.exec(text.toLowerCase())?.groups?.columns?.trim().split(/\s+/);
}

function splitW3cCells(text: string, expected: number): string[] {
  const [row, separator, pattern] = text.includes("\t")
    ? [text, "\t", W3C_CELL_AFTER_TAB]
    : [text.trimEnd(), " ", W3C_CELL_AFTER_SPACE];
  const plain = row.split(separator);
  if (!row.includes('"')) return plain;

  const matches = (separator + row).matchAll(pattern);
  const cells = Array.from(
    matches,
    ([, quoted, bare = ""]) => quoted?.replaceAll('""', '"') ?? bare,
  );
  // IIS writes the quotes that a caller has sent as they are.
  return cells.length !== expected && plain.length === expected ? plain : cells;
}

function splitW3cRow(text: string, columns: readonly string[]): Content {
  const cells = splitW3cCells(text, columns.length);
  if (cells.length === columns.length)
    return splitRow({ line: 0, columns, cells, isQuoted: () => false }, "W3C");
  return {
    problem: `must have ${columns.length} fields like the header, got ${cells.length}`,
    isRequest: true,
  };
}
