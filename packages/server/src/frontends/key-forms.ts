// Forward auth and Envoy rules join their keys from several parts, as in "192.0.2.1|/login". A key form describes the
// keys that one endpoint or rule can build. With it, the service can warn of an override that will never match.

import { posix } from "node:path";
import {
  addressKey,
  countedKey,
  DEFAULT_IPV6_PREFIX,
  MAX_KEY_LENGTH,
} from "tidegate/internal/options";
import type { KeyForm } from "tidegate-control";

/** A part of a key. The name of a header is in lower case. */
export type KeyPart = "ip" | "path" | "method" | `header:${string}`;

const EXAMPLES: Readonly<Record<string, string>> = {
  ip: "192.0.2.1",
  method: "POST",
  path: "/login",
};

/**
 * Forward auth replaces a missing header by "|" and the address (or "unknown"), as in "POST||192.0.2.1". This matches
 * that extra "|": one at the start of a part, before the first character of an address, of "unknown" or of a pattern.
 */
const MISSING_HEADER_MARK = /(?<=^|\|)\|(?=[\da-fu:*])/g;

/** Percent-encodes "|" and "%", so that different parts give different keys. */
export function escapePart(text: string): string {
  return text.replace(/[%|]/g, encodeURIComponent);
}

/** Joins escaped parts with "|". A key that the limiter would reject as too long becomes its hash. */
export function joinParts(parts: readonly string[]): string {
  const key = parts.length === 1 ? parts[0]! : parts.join("|");
  return key.length > MAX_KEY_LENGTH ? countedKey(key) : key;
}

/** The form of a source that has only one key. `source` names the endpoint or rule in messages. */
export function singleForm(source: string, policy: string, only: string): KeyForm {
  return {
    policy,
    description: `${source}, whose only key is "${only}"`,
    fits: (key) => key === only || key === "*",
  };
}

/** The form of keys that are joined from these parts. */
export function joinedForm(source: string, policy: string, parts: readonly KeyPart[]): KeyForm {
  const names = parts.map((part) => part.replace("header:", "").toUpperCase());
  const example = parts.map((part) => EXAMPLES[part] ?? "value").join("|");
  const pattern = parts.at(-1) === "ip" ? "*|IP" : `${names[0]}|*`;
  const remedy = parts.length > 1 ? `; an override can be a pattern such as "${pattern}"` : "";
  return {
    policy,
    description: `${source}, whose keys are ${names.join("|")}, as in "${example}"${remedy}`,
    fits: (key, isOverride) => {
      // The hash of a long key tells nothing about its parts.
      if (key.startsWith("sha256:")) return true;

      const segments = key.replace(MISSING_HEADER_MARK, "").split("|");
      return isOverride ? fitsOverride(parts, segments) : fitsExactly(parts, segments);
    },
  };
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
      return posix.resolve("/", text) === text && !/[A-Z]/.test(text.replaceAll("%7C", ""));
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
