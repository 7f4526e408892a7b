// A stream of traffic in a file can name a log. Its requests replace it.

import { show } from "tidegate/internal/options";
import {
  convert,
  list,
  optional,
  type Schema,
  section,
  text,
  whyUnreadable,
} from "tidegate-schema";
import { type Log, type LogFields, readLog } from "../logs/read-log.ts";
import { REQUESTS_EXPECTED, replayedRequest } from "../scenario/replay.ts";
import { STREAM_EXAMPLE, streamEntries, type TrafficOptions } from "../scenario/streams.ts";

/**
 * Returns the bytes of a log, by its path in the scenario. Throws if the log cannot be read.
 * @internal
 */
export type LoadLog = (path: string) => Uint8Array;

/** A log with more requests than this usually has several callers. */
const MANY = 100;
/** A few private IP addresses are more likely to be proxies than all the callers. */
const MOST_PROXIES = 16;
const PRIVATE = /^(10\.|127\.|192\.168\.|172\.(1[6-9]|2\d|3[01])\.|f[cd]\w\w:)/;

/** Replaces the requests of an invalid log, so that the other options of its stream are still checked. */
const STAND_IN = [{ atMs: 0, key: "unknown" }];

const field = optional(text("the name of a field", /./));
const entries = {
  ...streamEntries,
  requests: optional(list(replayedRequest, REQUESTS_EXPECTED)),
  log: optional(text("the path of a log", /./)),
  fields: optional(
    section({ time: field, key: field, cost: field }, "{ time: ts, key: user.id, cost: tokens }"),
  ),
};

/**
 * Returns the schema of a stream in a file.
 * @param note receives a remark if lines were skipped, or if all requests seem to come from proxies.
 */
export function streamWithLog(load: LoadLog, note: (text: string) => void): Schema<TrafficOptions> {
  return convert(
    section(entries, STREAM_EXAMPLE),
    ({ log, fields, ...stream }, report, isWrong) => {
      if (isWrong(["log"]) || isWrong(["fields"])) return { ...stream, requests: STAND_IN };
      if (log === undefined) {
        if (fields !== undefined) report({ path: ["fields"], expected: "left out without a log" });
        return stream;
      }
      if ("requests" in stream) report({ path: ["requests"], expected: "left out with a log" });
      const read = loadLog(() => load(log), fields);
      if ("wrong" in read) {
        report({ path: ["log"], wrong: `${show(log)} ${read.wrong}` });
        return { ...stream, requests: STAND_IN };
      }
      for (const remark of remarksOn(read, show(log))) note(remark);
      return { ...stream, requests: read.requests };
    },
  );
}

/**
 * Loads and reads a log, plain or packed with gzip. If that fails, `wrong` is the reason.
 * @internal
 */
export function loadLog(
  load: () => Uint8Array,
  fields?: LogFields,
): Log | { readonly wrong: string } {
  let bytes: Uint8Array;
  try {
    bytes = load();
  } catch (error) {
    return { wrong: `cannot be read: ${whyUnreadable(error)}` };
  }
  return readLog(bytes, fields);
}

/**
 * Yields a warning if lines were skipped, or if all requests seem to come from proxies.
 * @internal
 */
export function* remarksOn(log: Log, name: string): Generator<string> {
  if (log.unreadable > 0) {
    const left = `${log.unreadable} of ${log.lines} lines of ${name} are skipped`;
    yield `${left} because they cannot be read; ${log.firstUnreadable}`;
  }
  const keys = [...new Set(log.requests.map(({ key }) => key))];
  const areProxies = keys.length <= MOST_PROXIES && keys.every((key) => PRIVATE.test(key));
  if (log.requests.length > MANY && (keys.length === 1 || areProxies)) {
    const hint = "if that is a proxy, let the server log the IP address of its clients";
    yield `all requests of ${name} have the key ${keys.map(show).join(" or ")}; ${hint}`;
  }
}
