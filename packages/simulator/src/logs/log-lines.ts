// Splits the lines of a log into named fields. Each line shows its format, so users need not name it.

import { isIP } from "node:net";

/** Returns the value of a field by its name; undefined if the line does not have it. */
export type LineFields = (name: string) => unknown;

/** Splits a line. Returns undefined for a header, and the problem, after "line 1 ", for an unreadable line. */
export type LineReader = (line: string) => LineFields | undefined | string;

const REMEDY = 'convert the log to lines such as {"time":"2026-01-31T12:00:00Z","key":"user:42"}';
const UNKNOWN_FORMAT =
  "is neither JSON nor in a format of Apache, nginx, Envoy, Istio, AWS load balancers or CloudFront; " +
  REMEDY;
const SEVERAL_ADDRESSES = `begins with several addresses, and each can be the client's; ${REMEDY}`;

const quoted = (name: string) => String.raw`"(?<${name}>(?:[^"\\]|\\.)*)"`;

/** Text formats of servers. */
const FORMATS = [
  // Apache's common, combined and vhost_combined, which nginx, Traefik and others have too.
  String.raw`^(?<caller>.+?) \[(?<time>[^\]]+)\] ${quoted("request")} (?<status>\d{3}) (?<bytes>\d+|-)` +
    `(?: ${quoted("referrer")} ${quoted("agent")})?`,
  // AWS Application and Classic Load Balancer. An IPv6 address has no brackets before its port.
  String.raw`^(?:\w+ )?(?<time>\d{4}-\S+Z) \S+ (?<address>\S+):\d+ \S+ \S+ \S+ \S+ (?<status>\d{3}|-) \S+ \d+ ` +
    String.raw`(?<bytes>\d+) ${quoted("request")} ${quoted("agent")}`,
  // Envoy, and Istio, which adds fields in the middle and at the end.
  String.raw`^\[(?<time>[^\]]+)\] ${quoted("request")} (?<status>\d+) .*?\d+ (?<bytes>\d+) \S+ \S+ ` +
    `${quoted("forwarded")} ${quoted("agent")} "[^"]*" ${quoted("host")} "[^"]*"` +
    String.raw`(?: \S+ \S+ \S+ (?<remote>\S+))?`,
].map((format) => new RegExp(format));

/** Names of the time and the client's IP address in JSON, CSV and W3C logs. The first that has a value is read. */
const TIMES = [
  "StartUTC",
  "time",
  "timestamp",
  "@timestamp",
  "ts",
  "start_time",
  "msec",
  "time_iso8601",
  "time_local",
];
const ADDRESSES = [
  "address",
  "request.client_ip",
  "request.remote_ip",
  "request.remote_addr",
  "ClientHost",
  "client_ip",
  "remote_addr",
  "remote_ip",
  "c-ip",
  "x_forwarded_for",
  "downstream_remote_address",
];

/**
 * Creates the reader for one log. Do not share it: it takes the names of columns from the log.
 * @param time the name of the column with the time, if it is unusual.
 */
export function createLineReader(time = "time"): LineReader {
  let columns: readonly string[] | undefined;
  let split = splitCsv;
  return (line) => {
    if (line.startsWith("#")) {
      // The W3C format of CloudFront and IIS.
      const names = /^#Fields: *(.*)$/.exec(line)?.[1];
      if (names !== undefined) {
        columns = names.trim().split(/\s+/);
        split = splitW3c;
      }
      return undefined;
    }
    if (columns === undefined) {
      const fields = line.startsWith("{") ? readJson(line) : readServerLine(line);
      if (fields !== undefined) return fields;
      const names = splitCsv(line)?.map((name) => name.trim());
      if (!names?.some((name) => name === time || TIMES.includes(name))) return UNKNOWN_FORMAT;
      columns = names;
      return undefined;
    }
    const names = columns;
    const values = split(line);
    if (values?.length !== names.length)
      return `does not have the ${names.length} columns of the header`;
    return withStandardNames((name) => values[names.indexOf(name)]);
  };
}

/** Adds the fields "time" and "address" to those of a line. */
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
    const value = name === "time" ? firstOf(TIMES) : read(name);
    if (name !== "time") return isPresent(value) ? value : undefined;
    const isClock = typeof value === "string" && /^\d\d:\d\d:\d\d/.test(value);
    return isClock ? `${read("date")}T${value}` : value;
  };
}

function isPresent(value: unknown): boolean {
  return value !== undefined && value !== null && value !== "" && value !== "-";
}

/** Returns the last address of an X-Forwarded-For field: the one that the server itself has added. */
function lastOf(value: unknown): unknown {
  return typeof value === "string" ? value.slice(value.lastIndexOf(",") + 1).trim() : value;
}

/** Reads a line in a text format. The path has no query, which is rarely the same. */
function readServerLine(line: string): LineFields | undefined | string {
  for (const format of FORMATS) {
    const found = format.exec(line)?.groups;
    if (found === undefined) continue;
    const { caller, request, forwarded, remote, ...others } = found;
    const [method, target] = request!.split(" ");
    const client = caller === undefined ? {} : readCaller(caller);
    if (client === undefined) return SEVERAL_ADDRESSES;
    const address = lastOf(isPresent(forwarded) ? forwarded : (remote ?? others.address));
    const fields = { address, ...others, ...client, method, path: target?.split("?", 1)[0] };
    return (name) => {
      const value = Object.hasOwn(fields, name) ? fields[name as keyof typeof fields] : undefined;
      return isPresent(value) ? value : undefined;
    };
  }
  return undefined;
}

/**
 * Reads the text before the time: "192.0.2.1 - jane", or "example.org:80 192.0.2.1 - jane" in vhost_combined.
 * Returns undefined for several addresses, as in "10.0.0.1 [192.0.2.1] - -", because each can be the client's.
 */
function readCaller(text: string): Record<string, string | undefined> | undefined {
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
  if (new Set(addresses).size > 1 || fields[0]!.includes(",")) return undefined;
  const [address, identity, ...user] = fields;
  return { host: hasHost ? first : undefined, address, identity, user: user.join(" ") };
}

/** Reads a line with a JSON object. A dot separates the names of nested fields: "user.id". */
function readJson(line: string): LineFields | undefined {
  let value: unknown;
  try {
    value = JSON.parse(line);
  } catch {
    return undefined;
  }
  const fieldOf = (from: unknown, name: string): unknown => {
    return typeof from === "object" && from !== null && Object.hasOwn(from, name)
      ? (from as Record<string, unknown>)[name]
      : undefined;
  };
  return withStandardNames((name) => {
    return fieldOf(value, name) ?? name.split(".").reduce(fieldOf, value);
  });
}

/** CloudFront separates values by tabs, IIS by spaces. */
function splitW3c(line: string): string[] {
  return line.split(line.includes("\t") ? "\t" : " ");
}

/** Splits a line as in RFC 4180, but without line breaks in quotes. Returns undefined if a quote is not closed. */
function splitCsv(line: string): string[] | undefined {
  const values: string[] = [];
  const value = /(?:"((?:[^"]|"")*)"|([^",]*))(,|$)/y;
  for (;;) {
    const found = value.exec(line);
    if (found === null) return undefined;
    values.push(found[1]?.replaceAll('""', '"') ?? found[2]!);
    if (found[3] === "") return values;
  }
}
