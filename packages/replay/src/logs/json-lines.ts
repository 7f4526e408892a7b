// Splits the lines of a log that have a JSON object.

import {
  SERVER_MESSAGE,
  type SkippedLine,
  type SplitLine,
  withStandardNames,
} from "./line-fields.ts";

/** Caddy's format "console": a time, a level, the logger, a message, and the other fields as JSON. */
const CADDY_CONSOLE =
  /^(?<ts>\d[^\t]*)\t[A-Za-z]+\t(?<logger>http\.log\.\S+)\t[^\t]*\t(?<json>\{.*)$/;
/** Caddy's loggers, except for its access log. */
const OTHER_CADDY_LOGGER = /^(admin|tls|http)\b(?!\.log\.access)/;
const OBJECT_START = /\{\s*"/;
const GO_SOURCE_LINE = /\.go:\d+/;

/** Returns undefined if the line is not a valid JSON object. */
export function splitJsonLine(line: string): SplitLine | SkippedLine | undefined {
  return line.trimStart().startsWith("{") ? splitJson(line, "JSON", new Map()) : undefined;
}

/**
 * Splits a JSON object that follows any other text, such as a pod's name. Returns undefined if there is none, or if it
 * has no time: an application may print `cache miss {"key":"a"}` between its requests.
 * @param timeNames the names that the field with the time may have.
 */
export function splitPrefixedJson(
  line: string,
  timeNames: readonly string[],
): SplitLine | SkippedLine | undefined {
  const start = line.search(OBJECT_START);
  if (start < 0) return undefined;

  const values = new Map<string, unknown>();
  const content = splitJson(line.slice(start), "JSON", values);
  return timeNames.some((name) => values.has(name)) ? content : undefined;
}

/** Returns undefined if the line has another format. */
export function splitCaddyConsole(line: string): SplitLine | SkippedLine | undefined {
  const groups = CADDY_CONSOLE.exec(line)?.groups;
  if (groups === undefined) return undefined;

  const { json = "", ...before } = groups;
  return splitJson(json, "Caddy", new Map(Object.entries(before)));
}

/** @param values the fields that stand outside the JSON. Those of the JSON are added to it. */
function splitJson(
  json: string,
  format: string,
  values: Map<string, unknown>,
): SplitLine | SkippedLine | undefined {
  try {
    flattenInto(values, JSON.parse(json), "");
  } catch {
    return undefined;
  }
  if (isServerMessage(values)) return SERVER_MESSAGE;

  // In the logs of Go programs, "caller" is a line of their own code.
  if (GO_SOURCE_LINE.test(String(values.get("caller")))) values.delete("caller");
  return {
    format,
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
