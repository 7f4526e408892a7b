// Replaces each log in the traffic of a scenario by its requests.

import { TidegateError } from "tidegate";
import { didYouMean, optionError, show } from "tidegate/validation";
import type { ReplayedRequest } from "tidegate-simulator";
import { type LogFields, readLog } from "tidegate-simulator";
import { whyUnreadable } from "../../config/problem.ts";

/** Returns the bytes of a log, by its path in the scenario. Throws if the log cannot be read. */
export type LoadLog = (path: string) => Uint8Array;

const FIELDS = ["time", "key", "cost"];
/** A log with more requests than this usually has several callers. */
const MANY = 100;
/** A few private addresses are more likely to be proxies than all the callers. */
const MOST_PROXIES = 16;
const PRIVATE = /^(10\.|127\.|192\.168\.|172\.(1[6-9]|2\d|3[01])\.|f[cd]\w\w:)/;
const LOG_OPTIONS = ["log", "fields"];

/** A stream of traffic whose requests are in a log. */
export interface LogStream {
  readonly log: unknown;
  readonly fields?: unknown;
}

/**
 * Returns the requests of the log.
 * @param path the path of the stream in the scenario.
 * @param note receives a remark if lines were skipped, or if all requests seem to come from proxies.
 * @throws TidegateError INVALID_OPTION naming the option.
 */
export function readRequests(
  { log, fields }: LogStream,
  path: string,
  load: LoadLog,
  note: (text: string) => void,
): readonly ReplayedRequest[] {
  const logPath = `${path}.log`;
  if (typeof log !== "string" || log === "") throw optionError(logPath, "the path of a log", log);
  const named = validateFields(`${path}.fields`, fields);
  let bytes: Uint8Array;
  try {
    bytes = load(log);
  } catch (error) {
    const reason = whyUnreadable(error);
    throw logError(logPath, `${show(log)} cannot be read: ${reason}`);
  }
  const read = readLog(bytes, named);
  if ("wrong" in read) throw logError(logPath, `${show(log)} ${read.wrong}`);
  if (read.unreadable > 0) {
    const left = `${read.unreadable} of ${read.lines} lines of ${show(log)} are skipped`;
    note(`${left} because they cannot be read; ${read.firstUnreadable}`);
  }
  const keys = [...new Set(read.requests.map(({ key }) => key))];
  const areProxies = keys.length <= MOST_PROXIES && keys.every((key) => PRIVATE.test(key));
  if (read.requests.length > MANY && (keys.length === 1 || areProxies)) {
    const hint = "if that is a proxy, let the server log the address of its clients";
    note(`all requests of ${show(log)} have the key ${keys.map(show).join(" or ")}; ${hint}`);
  }
  return read.requests;
}

function logError(field: string, wrong: string): TidegateError {
  return new TidegateError("INVALID_OPTION", `${field} ${wrong}`, { field });
}

/** Adds the options for logs to a message that lists the known options. Only files have them. */
export function sayLogOptions(message: string): string {
  return message.replace(/, requests(?=,|$)/, `, requests, ${LOG_OPTIONS.join(", ")}`);
}

function validateFields(path: string, fields: unknown): LogFields {
  if (fields === undefined) return {};
  if (typeof fields !== "object" || fields === null || Array.isArray(fields)) {
    throw optionError(path, "a map such as { time: ts, key: user.id, cost: tokens }", fields);
  }
  for (const [name, field] of Object.entries(fields)) {
    const option = `${path}.${name}`;
    if (!FIELDS.includes(name)) {
      const hint = didYouMean(name, FIELDS) ?? `known are ${FIELDS.join(", ")}`;
      throw logError(option, `is unknown; ${hint}`);
    }
    if (typeof field !== "string" || field === "") {
      throw optionError(option, "the name of a field", field);
    }
  }
  return fields;
}
