// Splits the lines of a log into named fields. Each line shows its format, so users need not name it.

import { isIP } from "node:net";

/** Returns the value of a field by its name; undefined if the line does not have it. */
export type LineFields = (name: string) => unknown;

/** A line that is not replayed. */
export interface SkippedLine {
  /** Follows "line 1 ". */
  readonly problem: string;
  /** False for the other messages of a server, such as its errors. */
  readonly isRequest: boolean;
}

export interface SplitLine {
  readonly format: string;
  readonly fields: LineFields;
  /** The names that the log itself gives its fields, in lower case. */
  readonly names: readonly string[];
}

type ReadLine = SplitLine | SkippedLine;

/** Splits a line. Returns undefined for a header. */
export type LineReader = (line: string) => ReadLine | undefined;

const REMEDY = 'convert the log to lines such as {"time":"2026-01-31T12:00:00Z","key":"user:42"}';
const UNKNOWN_FORMAT =
  "is neither JSON nor in a format of Apache, nginx, HAProxy, Envoy, Istio, AWS load balancers or CloudFront; " +
  `${REMEDY}, or name the time column of a table with --time`;
const SEVERAL_ADDRESSES = `begins with several addresses, and each can be the client's; ${REMEDY}`;

const UNKNOWN_PREFIX = `has unknown fields before its time, and no IP address among them; ${REMEDY}`;
const MESSAGE = { problem: "is a message of the server, and no request", isRequest: false };
/** The error logs of nginx and Apache. They may quote a request that the access log has too. */
const ERROR_LINE = /^(\d{4}\/\d\d\/\d\d [\d:]+|\[\w{3} \w{3} [^\]]+\]) \[[\w:]+\]/;
const REQUEST_LINE = /"[A-Z]+ \S+ HTTP\//;

const GROUP_NAME = /\?<(\w+)>/g;
const quoted = (name: string) => String.raw`"(?<${name}>[^"\\]*(?:\\.[^"\\]*)*)"`;

/** Text formats of servers. */
const FORMATS = Object.entries({
  // Apache's common, combined and vhost_combined, which nginx, Traefik and others have too.
  "Apache or nginx":
    String.raw`^(?<client>.+?) \[(?<time>[^\]]+)\] ${quoted("request")} (?<status>\d{1,3}|-) (?<bytes>\d+|-)` +
    `(?: ${quoted("referrer")} ${quoted("agent")}(?: ${quoted("forwarded")})?)?`,
  // AWS Application and Classic Load Balancer. An IPv6 address has no brackets before its port.
  "AWS load balancer":
    String.raw`^(?:\w+ )?(?<time>\d{4}-\S+Z) \S+ (?<address>\S+):\d+ \S+ \S+ \S+ \S+ (?<status>\d{3}|-) \S+ \d+ ` +
    String.raw`(?<bytes>\d+) ${quoted("request")} ${quoted("agent")}`,
  // Envoy, and Istio, which adds fields in the middle and at the end.
  Envoy:
    String.raw`^\[(?<time>[^\]]+)\] ${quoted("request")} (?<status>\d+) .*?\d+ (?<bytes>\d+) \S+ \S+ ` +
    `${quoted("forwarded")} ${quoted("agent")} "[^"]*" ${quoted("host")} "[^"]*"` +
    String.raw`(?: \S+ \S+ \S+ (?<remote>\S+))?`,
  // Its formats for HTTP and for TCP.
  HAProxy:
    String.raw`^(?:<\d+>|\S+: )?(?<address>\S+):\d+ \[(?<time>[^\]]+)\] \S+ \S+/\S+ [-+\d/]+ ` +
    String.raw`(?:(?<status>-?\d+) )?\+?(?<bytes>\d+) (?:[^"]* ${quoted("request")})?`,
  // Without its header.
  CloudFront:
    String.raw`^(?<time>\d{4}-\d\d-\d\d\t[\d:]+)\t\S+\t(?<bytes>\d+)\t(?<address>\S+)\t(?<method>[A-Z]+)\t` +
    String.raw`(?<host>\S+)\t(?<path>\S+)\t(?<status>\d+)`,
}).map(([name, pattern]) => ({
  format: name,
  // Named groups make a match twice as slow, so they become numbered ones.
  pattern: new RegExp(pattern.replace(GROUP_NAME, "")),
  groups: new Map(
    Array.from(pattern.matchAll(GROUP_NAME), ([, group], index) => [group!, index + 1]),
  ),
}));

/** Names of the time and the client's IP address in JSON, CSV and W3C logs. The first with a value counts. */
const TIMES = [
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
const MILLISECONDS = ["ms", "atms", "time_ms", "timestamp_ms"];
export const KEYS = ["key", "caller"];
const ADDRESSES = [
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
const FORWARDED = ["forwarded", "x_forwarded_for", "http_x_forwarded_for", "x-forwarded-for"];

/**
 * Creates the reader for one log. Do not share it: it takes the names of columns from the log.
 * @param time the name of the column with the time, if it is unusual.
 */
export function createLineReader(time = "time"): LineReader {
  let table: { format: string; columns: readonly string[]; split: typeof splitW3c } | undefined;
  const times = [time.toLowerCase(), ...TIMES, ...MILLISECONDS];
  return (line) => {
    if (line.startsWith("#")) {
      // The W3C format of CloudFront and IIS.
      const columns = /^#fields: *(.*)$/.exec(line.toLowerCase())?.[1]?.trim().split(/\s+/);
      if (columns !== undefined) table = { format: "W3C", columns, split: splitW3c };
      return undefined;
    }
    if (table === undefined) {
      const read = line.startsWith("{") ? readJson(line) : readServerLine(line);
      if (read !== undefined) return read;
      const separator = ["\t", ",", ";"].find((character) => line.includes(character)) ?? ",";
      const split = (text: string) => splitCsv(text, separator);
      const columns = split(line.toLowerCase())?.map((name) => name.trim());
      if (!columns?.some((name) => times.includes(name)))
        return {
          problem: UNKNOWN_FORMAT,
          isRequest: line.startsWith('{"') || REQUEST_LINE.test(line),
        };
      table = { format: separator === "\t" ? "tab-separated" : "CSV", columns, split };
      return undefined;
    }
    const { format, columns, split } = table;
    const values = split(line);
    if (values?.length !== columns.length)
      return {
        problem: `does not have the ${columns.length} columns of the header`,
        isRequest: true,
      };
    return {
      format,
      names: columns,
      fields: withStandardNames((name) => values[columns.indexOf(name)]),
    };
  };
}

/**
 * Adds the fields "time", "ms", "key", "address" and "forwarded" to those of a line.
 * @param read takes a name in lower case.
 */
function withStandardNames(read: LineFields): LineFields {
  const firstOf = (names: readonly string[]) => {
    for (const name of names) {
      const value = read(name);
      if (isPresent(value)) return value;
    }
    return undefined;
  };
  return (name) => {
    if (name === "address") return lastOf(firstOf(ADDRESSES));
    if (name === "forwarded") return lastOf(firstOf(FORWARDED));
    if (name === "key") return firstOf(KEYS);
    if (name === "ms") return firstOf(MILLISECONDS);
    if (name !== "time") return firstOf([name.toLowerCase()]);
    const value = firstOf(TIMES);
    const isClock = typeof value === "string" && /^\d\d:\d\d:\d\d/.test(value);
    return isClock ? `${read("date")}T${value}` : value;
  };
}

function isPresent(value: unknown): boolean {
  return value !== undefined && value !== null && value !== "" && value !== "-";
}

/** Returns the last address of an X-Forwarded-For field: the one that the server itself has added. */
export function lastOf(value: unknown): unknown {
  return typeof value === "string" ? value.slice(value.lastIndexOf(",") + 1).trim() : value;
}

/** Reads a line in a text format. */
function readServerLine(line: string): ReadLine | undefined {
  if (ERROR_LINE.test(line)) return MESSAGE;
  for (const { format, pattern, groups } of FORMATS) {
    const match = pattern.exec(line);
    if (match === null) continue;
    const found = (name: string) => (groups.has(name) ? match[groups.get(name)!] : undefined);
    const client = groups.has("client") ? readCaller(found("client")!) : {};
    if (typeof client === "string") return { problem: client, isRequest: true };
    const fields = (written: string) => {
      const name = written.toLowerCase();
      const value = Object.hasOwn(client, name) ? client[name] : readGroup(found, name);
      if (!isPresent(value)) return undefined;
      return name === "address" || name === "forwarded" ? lastOf(value) : value;
    };
    return { format, names: [], fields };
  }
  return undefined;
}

/**
 * Reads the text before the time: "192.0.2.1 - jane", or "example.org:80 192.0.2.1 - jane" in vhost_combined.
 * Returns a problem for several addresses, as in "10.0.0.1 [192.0.2.1] - -", because each can be the client's.
 */
function readCaller(text: string): Record<string, string | undefined> | string {
  // The usual form needs no search for addresses, which takes longer than all the rest of a line.
  const usual = /^([\d.]+|[\da-f:]+) - ([\w-]+)$/.exec(text);
  if (usual) return { address: usual[1], user: usual[2] };
  const words = text.split(" ");
  const [first = "", second = ""] = words;
  const hasHost =
    isIP(first) === 0 &&
    !first.includes(",") &&
    (isIP(second) !== 0 || (/:\d+$/.test(first) && second !== "-"));
  const fields = hasHost ? words.slice(1) : words;
  const parts = fields.flatMap((word) => word.split(/[^\w.:]+/));
  const addresses = parts.filter(
    (part) => isIP(part) !== 0 || isIP(part.replace(/:\d+$/, "")) !== 0,
  );
  if (new Set(addresses).size > 1 || fields[0]!.includes(",")) return SEVERAL_ADDRESSES;
  // After an unknown prefix, the address is still followed by the identity and the user.
  const start = fields.slice(0, -2).indexOf(addresses[0]!);
  if (start < 0 && fields.length > 3 && fields[1] !== "-") return UNKNOWN_PREFIX;
  const [address, identity, ...user] = fields.slice(Math.max(start, 0));
  return { host: hasHost ? first : undefined, address, identity, user: user.join(" ") };
}

function readGroup(found: (name: string) => string | undefined, name: string): string | undefined {
  if (name === "time") return found(name)!.replace("\t", " ");
  if (name === "address") return [name, "forwarded", "remote"].map(found).find(isPresent);
  if (name === "method") return found(name) ?? found("request")?.split(" ")[0];
  // The path has no query, which is rarely the same.
  if (name === "path") return found(name) ?? found("request")?.split(" ")[1]?.split("?", 1)[0];
  return found(name);
}

/** Reads a line with a JSON object. A dot separates the names of nested fields: "user.id". */
function readJson(line: string): ReadLine | undefined {
  const values = new Map<string, unknown>();
  const add = (object: object, prefix: string) => {
    for (const [name, value] of Object.entries(object)) {
      const path = prefix + name.toLowerCase();
      // Caddy logs each header as a list.
      if (Array.isArray(value)) values.set(path, value.at(-1));
      else if (typeof value === "object" && value !== null) add(value, `${path}.`);
      else values.set(path, value);
    }
  };
  try {
    add(JSON.parse(line), "");
  } catch {
    return undefined;
  }
  // Caddy's other loggers repeat the requests of its access log, or have an address of their own.
  if (/^(admin|tls|http)\b(?!\.log\.access)/.test(String(values.get("logger"))) && values.has("ts"))
    return MESSAGE;
  // Fastify repeats a request with its error, and pino-http with each message before the response.
  const isRepeated = values.has("reqid")
    ? values.has("res.statuscode") && !values.has("responsetime")
    : values.has("req.id") && !values.has("res.statuscode");
  if (isRepeated && values.has("req.remoteaddress")) return MESSAGE;
  // The loggers of Go name their own line of code.
  if (/\.go:\d+/.test(String(values.get("caller")))) values.delete("caller");
  return {
    format: "JSON",
    names: [...values.keys()],
    fields: withStandardNames((name) => values.get(name)),
  };
}

/** CloudFront separates values by tabs, IIS by spaces. */
function splitW3c(line: string): string[] | undefined {
  return line.split(line.includes("\t") ? "\t" : " ");
}

/** Splits a line as in RFC 4180, but without line breaks in quotes. Returns undefined if a quote is not closed. */
function splitCsv(line: string, separator: string): string[] | undefined {
  const values: string[] = [];
  const value = new RegExp(`(?:"((?:[^"]|"")*)"|(?!")([^${separator}]*))(${separator}|$)`, "y");
  for (;;) {
    const found = value.exec(line);
    if (found === null) return undefined;
    values.push(found[1]?.replaceAll('""', '"') ?? found[2]!);
    if (found[3] === "") return values;
  }
}
