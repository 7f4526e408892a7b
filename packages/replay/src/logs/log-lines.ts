// Splits the lines of a log into named fields. Users need not name the format: a line is JSON, or in the text format of
// a server, or it is the header of a table to which all further lines belong.

import {
  CONVERT_THE_LOG,
  MILLISECOND_NAMES,
  SERVER_MESSAGE,
  type SkippedLine,
  type SplitLine,
  TIME_NAMES,
  withStandardNames,
} from "./line-fields.ts";
import { splitServerLine } from "./server-formats.ts";

const UNKNOWN_FORMAT =
  "is neither JSON nor in a format of Apache, nginx, HAProxy, Envoy, Istio, AWS load balancers or CloudFront; " +
  `${CONVERT_THE_LOG}, or name the time column of a table with --time`;

const REQUEST_LINE = /"[A-Z]+ \S+ HTTP\//;
const W3C_HEADER = /^#fields: *(?<columns>.*)$/;
/** Caddy's loggers, except for its access log. */
const OTHER_CADDY_LOGGER = /^(admin|tls|http)\b(?!\.log\.access)/;
const GO_SOURCE_LINE = /\.go:\d+/;

interface Table {
  readonly format: string;
  readonly columns: readonly string[];
  /** Returns undefined if the row is malformed. */
  readonly splitValues: (row: string) => string[] | undefined;
}

/**
 * Creates a function that splits the lines of one file, in order. A header or a comment has no content.
 * @param timeColumn the name of the column with the time, if it is unusual.
 */
export function createLineSplitter(
  timeColumn = "time",
): (line: string) => SplitLine | SkippedLine | "no-content" {
  const timeColumns = [timeColumn.toLowerCase(), ...TIME_NAMES, ...MILLISECOND_NAMES];
  let table: Table | undefined;

  return (line) => {
    if (line.startsWith("#")) {
      table = readW3cHeader(line) ?? table;
      return "no-content";
    }
    if (table !== undefined) return splitRow(line, table);

    const content = line.startsWith("{") ? splitJson(line) : splitServerLine(line);
    if (content !== undefined) return content;

    // A line in no known format may be the header of a table.
    table = readCsvHeader(line, timeColumns);
    if (table !== undefined) return "no-content";
    return { problem: UNKNOWN_FORMAT, isRequest: line.startsWith('{"') || REQUEST_LINE.test(line) };
  };
}

/** The W3C format is that of CloudFront, which separates values by tabs, and of IIS, which uses spaces. */
function readW3cHeader(line: string): Table | undefined {
  const columns = W3C_HEADER.exec(line.toLowerCase())?.groups?.columns?.trim().split(/\s+/);
  if (columns === undefined) return undefined;
  return {
    format: "W3C",
    columns,
    splitValues: (row) => row.split(row.includes("\t") ? "\t" : " "),
  };
}

/** A line counts as a header if one of its columns is named like a time. */
function readCsvHeader(line: string, timeColumns: readonly string[]): Table | undefined {
  const separator = ["\t", ",", ";"].find((character) => line.includes(character)) ?? ",";
  const splitValues = (row: string) => splitCsv(row, separator);
  const columns = splitValues(line.toLowerCase())?.map((name) => name.trim());
  if (!columns?.some((name) => timeColumns.includes(name))) return undefined;
  return { format: separator === "\t" ? "tab-separated" : "CSV", columns, splitValues };
}

function splitRow(row: string, { format, columns, splitValues }: Table): SplitLine | SkippedLine {
  const values = splitValues(row);
  if (values?.length !== columns.length) {
    return {
      problem: `does not have the ${columns.length} columns of the header`,
      isRequest: true,
    };
  }
  return {
    format,
    names: columns,
    fields: withStandardNames((name) => values[columns.indexOf(name)]),
  };
}

/** Splits a line as in RFC 4180, but without line breaks in quotes. Returns undefined if a quote is not closed. */
function splitCsv(line: string, separator: string): string[] | undefined {
  // A cell is in quotes, where "" stands for one quote, or else plain. The separator or the end of the line follows.
  const quotedCell = '"((?:[^"]|"")*)"';
  const plainCell = `(?!")([^${separator}]*)`;
  const cell = new RegExp(`(?:${quotedCell}|${plainCell})(${separator}|$)`, "y");

  const values: string[] = [];
  for (;;) {
    const match = cell.exec(line);
    if (match === null) return undefined;

    const [, quoted, plain = "", terminator] = match;
    values.push(quoted?.replaceAll('""', '"') ?? plain);
    if (terminator === "") return values;
  }
}

/** Returns undefined if the line is not valid JSON. */
function splitJson(line: string): SplitLine | SkippedLine | undefined {
  const values = new Map<string, unknown>();
  try {
    flattenInto(values, JSON.parse(line), "");
  } catch {
    return undefined;
  }
  if (isServerMessage(values)) return SERVER_MESSAGE;

  // In the logs of Go programs, "caller" is a line of their own code.
  if (GO_SOURCE_LINE.test(String(values.get("caller")))) values.delete("caller");
  return {
    format: "JSON",
    names: [...values.keys()],
    fields: withStandardNames((name) => values.get(name)),
  };
}

/** A dot separates the names of nested fields: "user.id". */
function flattenInto(values: Map<string, unknown>, object: object, prefix: string): void {
  for (const [name, value] of Object.entries(object)) {
    const path = prefix + name.toLowerCase();
    // Caddy logs each header as a list.
    if (Array.isArray(value)) values.set(path, value.at(-1));
    else if (typeof value === "object" && value !== null) flattenInto(values, value, `${path}.`);
    else values.set(path, value);
  }
}

/** Whether a line only looks like a request, or repeats one that has its own line. */
function isServerMessage(values: ReadonlyMap<string, unknown>): boolean {
  return isOtherCaddyLog(values) || isRepeatedByPino(values);
}

function isOtherCaddyLog(values: ReadonlyMap<string, unknown>): boolean {
  return values.has("ts") && OTHER_CADDY_LOGGER.test(String(values.get("logger")));
}

/** Fastify repeats a request with its error, and pino-http with each message before the response. */
function isRepeatedByPino(values: ReadonlyMap<string, unknown>): boolean {
  if (!values.has("req.remoteaddress")) return false;

  const isFastify = values.has("reqid");
  if (isFastify) return values.has("res.statuscode") && !values.has("responsetime");
  return values.has("req.id") && !values.has("res.statuscode");
}
