// Checks of single settings, for the file and for environment variables alike. `field` is the path in the file or the
// name of the variable. Like the checks of the library, these return the valid value or throw.

import { isIP } from "node:net";
import { TidegateError } from "tidegate";
import {
  type DurationBounds,
  didYouMean,
  formatPeerAddress,
  invalid,
  optionError,
  parsePeerAddress,
  parseRedisUrl,
  show,
  validateDuration,
  validateNumber,
  validateWord,
  withPath,
} from "tidegate/validation";
import { redactValue } from "../base/redact.ts";

/** Returns the value of a setting, or throws a TidegateError that names `field`, the value and the remedy. */
export type Check<T> = (field: string, value: unknown) => T;

const STORES =
  "memory, redis://host:6379, rediss://user:password@host:6379/0 (TLS), unix:///run/redis.sock, " +
  "redis+cluster://host:7000,host:7000 or redis+sentinel://host:26379,host:26379/master-name";
const HOST_NAME =
  /^(?=.{1,253}$)[a-z\d_]([a-z\d_-]{0,61}[a-z\d_])?(\.[a-z\d_]([a-z\d_-]{0,61}[a-z\d_])?)*\.?$/i;
const ALL_DIGITS_AND_DOTS = /^[\d.]+$/;
const MAX_REGION = 64;
const MIN_SECRET = 16;
const MAX_MEMBERS = 1_024;

/** Runs a check. If it rejects the value, passes the error message without passwords to `refuse`. */
export function attempt<T>(check: () => T, refuse: (message: string) => void): T | undefined {
  try {
    return check();
  } catch (error) {
    if (!(error instanceof TidegateError) || error.code !== "INVALID_OPTION") throw error;
    refuse(redactValue(error.message));
    return undefined;
  }
}

/** Accepts one of `words`. */
export function oneOf<T extends string>(words: readonly T[]): Check<T> {
  return (field, value) => validateWord(field, value, words);
}

/** Accepts a whole number from 1 to `most`. */
export function countTo(most: number): Check<number> {
  return (field, value) => validateNumber(field, ungrouped(value), { least: 1, most, whole: true });
}

/** Converts a number with grouped digits, such as 1_000. YAML 1.2 reads it as a text. Other values stay. */
export function ungrouped(value: unknown): unknown {
  const isGrouped = typeof value === "string" && /^[1-9]\d{0,2}(_\d{3})+$/.test(value);
  return isGrouped ? Number(value.replaceAll("_", "")) : value;
}

/** Accepts a duration with a unit, such as "10s", and converts it to milliseconds. */
export function durationIn(bounds: DurationBounds): Check<number> {
  return (field, value) => {
    validateUnit(field, value);
    return validateDuration(field, value, bounds);
  };
}

/** Rejects a number as a duration: in a file, it could mean seconds or milliseconds. */
export function validateUnit(field: string, value: unknown): void {
  if (typeof value !== "number" || value === 0) return;
  const expected = 'a duration with its unit, such as "500ms", "10s", "1m", "2h" or "1d"';
  throw optionError(field, expected, value);
}

/** Checks the type of a policy name, but not whether the policy exists. */
export function validatePolicyName(field: string, value: unknown): string {
  if (typeof value === "string") return value;
  throw optionError(field, "a policy's name", value);
}

/** Checks a port; 0 takes any free one. */
export function validatePort(field: string, value: unknown): number {
  const isPort = typeof value === "number" && Number.isInteger(value);
  if (isPort && value >= 0 && value <= 65_535) return value;
  throw optionError(field, "a port from 1 to 65535, or 0 for any free one", value);
}

export function validateRegion(field: string, value: unknown): string {
  if (typeof value === "string" && value !== "" && value.length <= MAX_REGION) return value;
  throw optionError(field, `a name of 1 to ${MAX_REGION} characters`, value);
}

/** Checks an address to listen on: an IP address or a host name, without a port. */
export function validateHost(field: string, value: unknown): string {
  if (typeof value === "string") {
    if (isIP(value) !== 0) return value;
    if (HOST_NAME.test(value) && !ALL_DIGITS_AND_DOTS.test(value)) return value;
  }
  const expected = 'an IP address or host name without a port, such as 127.0.0.1, 0.0.0.0 or "::"';
  throw optionError(field, expected, value);
}

/** Checks a store: "memory" or the URL of a Redis. */
export function validateStore(field: string, value: unknown): string {
  if (value === "memory") return value;
  if (typeof value !== "string" || !value.includes(":")) {
    const remedy = didYouMean(value, ["memory"]);
    throw invalid({ path: [field], expected: STORES, got: show(value), remedy });
  }
  return validateRedisUrl(field, value);
}

/** Checks the URL of a Redis, and removes spaces around it. */
export function validateRedisUrl(field: string, value: string): string {
  try {
    parseRedisUrl(value);
    return value.trim();
  } catch (error) {
    throw withPath(error, [field]);
  }
}

/** Checks the address of a peer, and adds the default port. */
export function validateAddress(field: string, value: unknown): string {
  const address = typeof value === "string" ? parsePeerAddress(value.trim()) : undefined;
  if (address !== undefined) return formatPeerAddress(address);
  throw optionError(field, "an address such as 10.0.0.1:8083 or tidegate-1:8083", value);
}

/** Keeps the address as it is written: the default port is the one that the node listens on. */
export function validateAdvertise(field: string, value: unknown): string {
  validateAddress(field, value);
  return String(value).trim();
}

/** Checks the addresses of all peers. */
export function validateMembers(field: string, value: unknown): readonly string[] {
  const expected = `a list of 1 to ${MAX_MEMBERS} addresses such as [tidegate-1:8083, tidegate-2:8083]`;
  if (!Array.isArray(value) || value.length < 1 || value.length > MAX_MEMBERS) {
    throw optionError(field, expected, value);
  }
  return value.map((item, index) => validateAddress(`${field}[${index}]`, item));
}

/** Checks the secret of the peers. The error message does not show it. */
export function validateSecret(field: string, value: unknown): string {
  if (typeof value === "string" && value.length >= MIN_SECRET) return value;
  const got = typeof value === "string" ? `${value.length} of them` : String(value);
  const expected = `a text of at least ${MIN_SECRET} characters, the same on all nodes`;
  throw new TidegateError("INVALID_OPTION", `${field} must be ${expected}, got ${got}`, { field });
}

export function validateFileName(field: string, value: unknown): string {
  if (typeof value === "string" && value.trim() !== "") return value.trim();
  throw optionError(field, "the name of a file in PEM", value);
}

/** Checks the path of a Unix socket. macOS allows 103 bytes, Linux a few more. */
export function validateSocket(field: string, value: unknown): string {
  if (typeof value === "string" && /^\/[^\0]+$/.test(value) && Buffer.byteLength(value) <= 103)
    return value;
  throw optionError(
    field,
    "an absolute path of at most 103 bytes, such as /run/tidegate/http.sock",
    value,
  );
}

/** Checks the address of a collector. Without a path, it gets the default path of OTLP. */
export function validateTracingUrl(field: string, value: unknown): string {
  const url = URL.parse(String(value));
  if (url === null || !/^https?:$/.test(url.protocol) || url.username + url.password !== "") {
    const expected =
      "the address of an OTLP/HTTP collector without user or password, such as http://collector:4318";
    throw optionError(field, expected, value);
  }
  if (url.pathname === "/") url.pathname = "/v1/traces";
  return url.href;
}

const SIZE_UNITS: Readonly<Record<string, number>> = { "": 1, B: 1, KiB: 1_024, MiB: 1_048_576 };

/** Accepts a size in a range, such as "256KiB", and converts it to bytes. */
export function sizeIn(least: number, most: number, range: string): Check<number> {
  return (field, value) => {
    const match = /^(\d{1,9}) ?(B|KiB|MiB)?$/.exec(String(value));
    const bytes = match === null ? Number.NaN : Number(match[1]) * SIZE_UNITS[match[2] ?? ""]!;
    if (bytes >= least && bytes <= most) return bytes;
    throw optionError(field, `a size ${range}`, value);
  };
}
