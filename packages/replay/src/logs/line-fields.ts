// The result of splitting a line of a log, whatever its format. Logs have many names for the same field, so each line
// also offers five standard names: "time", "ms", "key", "address" and "forwarded".

/** Returns the value of a field by its name; undefined if the line does not have it. */
export type LineFields = (name: string) => unknown;

export interface SplitLine {
  readonly format: string;
  readonly fields: LineFields;
  /** The names that the log itself gives its fields, in lower case. The text formats of servers have none. */
  readonly names: readonly string[];
}

/** A line that is not replayed. */
export interface SkippedLine {
  /** The end of a sentence that begins with "line 1". */
  readonly problem: string;
  /** False for the other messages of a server, such as its errors. */
  readonly isRequest: boolean;
}

export const SERVER_MESSAGE: SkippedLine = {
  problem: "is a message of the server, and no request",
  isRequest: false,
};

/** The remedy for a line in an unknown format. */
export const CONVERT_THE_LOG =
  'convert the log to lines such as {"time":"2026-01-31T12:00:00Z","key":"user:42"}';

// The names behind each standard name, in JSON, CSV and W3C logs. The first field with a value counts.
export const TIME_NAMES = [
  "startutc",
  "edgestarttimestamp",
  "time",
  "timestamp",
  "@timestamp",
  "ts",
  "start_time",
  "msec",
  "time_iso8601",
  "time_local",
  "datetime",
  "date",
];
/** Times in milliseconds, also if they count from the start of the recording. */
export const MILLISECOND_NAMES = ["ms", "atms", "time_ms", "timestamp_ms"];
export const KEY_NAMES = ["key", "caller"];
const ADDRESS_NAMES = [
  "address",
  "request.client_ip",
  "request.remote_ip",
  "request.remote_addr",
  "req.remoteaddress",
  "clienthost",
  "clientip",
  "client_ip",
  "remote_addr",
  "remote_ip",
  "c-ip",
  "x_forwarded_for",
  "downstream_remote_address",
  "ip",
];
const FORWARDED_NAMES = ["forwarded", "x_forwarded_for", "http_x_forwarded_for", "x-forwarded-for"];

const TIME_OF_DAY = /^\d\d?:\d\d/;

/**
 * Adds the standard names to the fields of a line.
 * @param read takes a name in lower case.
 */
export function withStandardNames(read: LineFields): LineFields {
  const firstOf = (names: readonly string[]) => {
    for (const name of names) {
      const value = read(name);
      if (isPresent(value)) return value;
    }
    return undefined;
  };

  return (name) => {
    if (name === "address") return lastHop(firstOf(ADDRESS_NAMES));
    if (name === "forwarded") return lastHop(firstOf(FORWARDED_NAMES));
    if (name === "key") return firstOf(KEY_NAMES);
    if (name === "ms") return firstOf(MILLISECOND_NAMES);
    if (name !== "time") return firstOf([name.toLowerCase()]);

    // W3C logs have the date in a field of its own.
    const time = firstOf(TIME_NAMES);
    return typeof time === "string" && TIME_OF_DAY.test(time) ? `${read("date")}T${time}` : time;
  };
}

/** Logs write "-" for a field without a value. */
export function isPresent(value: unknown): boolean {
  return value !== undefined && value !== null && value !== "" && value !== "-";
}

/** Returns the last IP address of an X-Forwarded-For field: the one that the server itself has added. */
export function lastHop(value: unknown): unknown {
  return typeof value === "string" ? value.slice(value.lastIndexOf(",") + 1).trim() : value;
}

/** Tells a skipped line from the value that was to be read from it. */
export function isSkipped(result: object | string | number): result is SkippedLine {
  return typeof result === "object" && "problem" in result;
}
