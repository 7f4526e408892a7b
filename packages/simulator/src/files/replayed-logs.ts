// In a scenario file, a stream of traffic can name a log. Reading the file replaces that name with the requests.

import { show } from "tidegate/internal/options";
import {
  convert,
  list,
  optional,
  type ReportProblem,
  type Schema,
  section,
  text,
  whyUnreadable,
} from "tidegate-schema";
import type { LogFields } from "../logs/choose-fields.ts";
import type { Log } from "../logs/log-reader.ts";
import { remarksOn } from "../logs/log-warnings.ts";
import { readLog } from "../logs/read-log.ts";
import { REQUESTS_EXPECTED, replayedRequest } from "../scenario/replay.ts";
import { STREAM_EXAMPLE, streamEntries, type TrafficOptions } from "../scenario/stream-options.ts";

/**
 * Returns the bytes of a log, by its path in the scenario. Throws if the log cannot be read.
 * @internal
 */
export type LoadLog = (path: string) => Uint8Array;

interface LogReference {
  readonly path: string;
  readonly fields: LogFields | undefined;
}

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
 * @param note receives the reasons to doubt a log.
 */
export function streamWithLog(
  loadBytes: LoadLog,
  note: (text: string) => void,
): Schema<TrafficOptions> {
  /** Returns the stream with the requests of its log. */
  const addRequests = (
    stream: TrafficOptions,
    { path, fields }: LogReference,
    report: ReportProblem,
  ): TrafficOptions => {
    const log = loadLog(() => loadBytes(path), fields);
    if ("wrong" in log) {
      report({ path: ["log"], wrong: `${show(path)} ${log.wrong}` });
      return { ...stream, requests: STAND_IN };
    }
    for (const remark of remarksOn(log, show(path))) note(remark);

    // A `start` in the stream takes precedence over the date of the log.
    const dated = log.start ? { start: log.start, ...stream } : stream;
    return { ...dated, requests: log.requests };
  };

  return convert(
    section(entries, STREAM_EXAMPLE),
    ({ log: path, fields, ...stream }, report, isWrong) => {
      if (isWrong(["log"]) || isWrong(["fields"])) return { ...stream, requests: STAND_IN };
      if (path === undefined) {
        if (fields !== undefined) report({ path: ["fields"], expected: "left out without a log" });
        return stream;
      }

      if ("requests" in stream) report({ path: ["requests"], expected: "left out with a log" });
      return addRequests(stream, { path, fields }, report);
    },
  );
}

/**
 * Loads and reads a log, plain or packed with gzip. If that fails, `wrong` says what is wrong with it, as in a
 * problem of a schema: "cannot be read: …".
 * @internal
 */
export function loadLog(
  getBytes: () => Uint8Array,
  fields?: LogFields,
): Log | { readonly wrong: string } {
  let bytes: Uint8Array;
  try {
    bytes = getBytes();
  } catch (error) {
    return { wrong: `cannot be read: ${whyUnreadable(error)}` };
  }
  return readLog(bytes, fields);
}
