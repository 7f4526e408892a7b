// Tests whether a key could have been joined from certain parts. For example, the parts ip and path can give
// "192.0.2.1|/login", but never "ann|/login" or "192.0.2.1|/Login". The tests mirror the normalization in
// forward-auth/forward-auth-key.ts. Their results only cause warnings, so in doubt a key fits.

import { posix } from "node:path";
import { addressKey, DEFAULT_IPV6_PREFIX } from "tidegate/internal/options";

/** A part of a key. The name of a header is in lower case. */
export type KeyPart = "ip" | "path" | "method" | `header:${string}`;

/** A long key is replaced by its hash, which tells nothing about its parts. */
const HASH_PREFIX = "sha256:";
const ESCAPED_SEPARATOR = "%7C";

const START_OF_PART = /(?<=^|\|)/.source;
/** The first character of an IP address, of "unknown" or of a pattern. */
const BEFORE_ADDRESS = /(?=[\da-fu:*])/.source;
/** Forward auth replaces a missing header by "|" and the address. This is the second "|" in "POST||192.0.2.1". */
const MISSING_HEADER_MARK = new RegExp(`${START_OF_PART}\\|${BEFORE_ADDRESS}`, "g");

export function canBuildKey(parts: readonly KeyPart[], key: string): boolean {
  return key.startsWith(HASH_PREFIX) || fitsExactly(parts, splitKey(key));
}

export function canOverrideMatch(parts: readonly KeyPart[], overrideKey: string): boolean {
  return overrideKey.startsWith(HASH_PREFIX) || fitsOverride(parts, splitKey(overrideKey));
}

function splitKey(key: string): string[] {
  return key.replace(MISSING_HEADER_MARK, "").split("|");
}

/** @param segments the key to test, split at each "|". Each must be a possible value of its part. */
function fitsExactly(parts: readonly KeyPart[], segments: readonly string[]): boolean {
  return (
    parts.length === segments.length && parts.every((part, index) => canBe(part, segments[index]!))
  );
}

/** The key of an override may also be a range of IP addresses, or a pattern with a "*". */
function fitsOverride(parts: readonly KeyPart[], segments: readonly string[]): boolean {
  if (segments.length > parts.length) return false;

  const starIndex = segments.findIndex((segment) => segment.includes("*"));
  if (starIndex === -1) {
    const isOnlyIp = parts.length === 1 && parts[0] === "ip";
    return fitsExactly(parts, segments) || (isOnlyIp && isMatchableRange(segments[0]!));
  }

  // The "*" may span several parts. So the segments before it belong to the first parts, and those after it to the
  // last. For example, "*|/login" fits the parts ip, method and path.
  const before = segments.slice(0, starIndex);
  const after = segments.slice(starIndex + 1);
  const [prefix = ""] = segments[starIndex]!.split("*");
  return (
    fitsExactly(parts.slice(0, before.length), before) &&
    canBeginWith(parts[starIndex]!, prefix) &&
    fitsExactly(parts.slice(parts.length - after.length), after)
  );
}

/** Whether a part can have this value, given that methods, paths and addresses are normalized. */
function canBe(part: KeyPart, text: string): boolean {
  switch (part) {
    case "method":
      return text === text.toUpperCase();
    case "path":
      // Paths are in lower case, except for the escape of "|".
      return (
        posix.resolve("/", text) === text && !/[A-Z]/.test(text.replaceAll(ESCAPED_SEPARATOR, ""))
      );
    case "ip": {
      const [address = ""] = text.split("/");
      return text === "unknown" || addressKey(address, DEFAULT_IPV6_PREFIX) === text;
    }
    default:
      return true;
  }
}

function canBeginWith(part: KeyPart, prefix: string): boolean {
  if (part === "ip") return /^[\da-f.:/]*$/.test(prefix);
  // A prefix such as "/api/" is not a normalized path itself, so complete it with a neutral character.
  return prefix === "" || canBe(part, `${prefix}_`);
}

/** An IPv6 client is counted as its /64 network, so a smaller range never contains one. */
function isMatchableRange(text: string): boolean {
  const [address = "", prefixLength] = text.split("/");
  const isAddress = addressKey(address, DEFAULT_IPV6_PREFIX) !== undefined;
  return isAddress && Number(prefixLength) <= DEFAULT_IPV6_PREFIX;
}
