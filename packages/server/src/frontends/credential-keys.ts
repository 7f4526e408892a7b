// The rule by which the service hashes credentials. If forward auth or Envoy takes a part of a policy's keys from a
// header such as X-Api-Key, that part is stored and shown as a hash, as in "sk_live_secret:HASH|/export".
//
// The rule belongs to the policy, and not to the frontend. So a proxy, an application and an operator all reach the
// same count, whether they pass the credential or its hash.

import { hash } from "node:crypto";
import { isIP } from "node:net";
import {
  countedKey,
  hasWildcard,
  isMarkedExact,
  markExact,
  unmarkExact,
} from "tidegate/internal/options";
import type { KeyHasher } from "tidegate-control";
import { createKeyAlias } from "./hashed-overrides.ts";

/**
 * The parts of the keys that one endpoint or rule builds:
 * - a list: parts that are joined by "|", each true if it is a credential;
 * - "named": names and values in turn, as in "api_key|sk_live_9|1m";
 * - "whole": one credential, in which "|" is an ordinary character.
 */
export type KeyLayout = readonly boolean[] | "named" | "whole";

const HASH_MARK = "secret:";
/** 132 bits, so that no two credentials share a count. */
const HASH_LENGTH = 22;
/** The start of a credential that only names its kind, such as "sk_test_", "ghp_" or "Bearer sk-proj-". */
const KIND = /(?:Bearer )?(?:[a-z]{2,4}[_-]){0,2}/.source;
/** The kind stays readable only if the rest is long enough to be the whole secret. */
const READABLE_START = new RegExp(`^${KIND}(?=.{16})`);
const HASHED_CREDENTIAL = new RegExp(`^${KIND}${HASH_MARK}[\\w-]{${HASH_LENGTH}}$`);
/** The result of countedKey() for a long key. */
const HASHED_LONG_KEY = /^sha256:[\w-]{43}$/;

const CREDENTIAL_NAMES = [
  /(key|token|secret|password|credentials?|auth|authorization|bearer|jwt|cookie|session|session.?id)$/i,
  /api.?key(?!.?(id|name))/i,
  // Envoy Gateway replaces the name of each header by its position, so any of them may be a credential.
  /^rule-\d+-match-\d+$/,
];
/** Envoy's name for a constant from its configuration. */
const GENERIC_KEY = "generic_key";

/** Forward auth writes a missing header as "|" and an address. That "|" follows no part, and so separates none. */
const SEPARATOR_AFTER_PART = /(?<=[^|])\|/;

/** Each part doubles the forms in which a pattern may name a key. */
const MAX_MIXED_PARTS = 5;

/** Whether a header, or an entry of a descriptor, is taken to carry a credential. */
export function isCredentialName(name: string): boolean {
  return name !== GENERIC_KEY && CREDENTIAL_NAMES.some((pattern) => pattern.test(name));
}

/**
 * Keeps the kind of the credential, so that a pattern such as "sk_test_*" matches its hash too. Counts are stored under
 * the result, so it must never change.
 */
export function hashCredential(value: string): string {
  const [kind = ""] = READABLE_START.exec(value) ?? [];
  return kind + HASH_MARK + hash("sha256", value, "base64url").slice(0, HASH_LENGTH);
}

/** Escapes a value from a client that imitates a hash. Otherwise, a hash from the dashboard would work as its key. */
export function escapeHash(value: string): string {
  return value.includes(HASH_MARK) && HASHED_CREDENTIAL.test(value)
    ? value.replace(":", "%3A")
    : value;
}

/** Returns the hasher for a policy whose keys have these layouts; undefined if none has a credential. */
export function createKeyHasher(allLayouts: readonly KeyLayout[]): KeyHasher | undefined {
  const distinct = new Map(allLayouts.map((layout) => [String(layout), layout]));
  const layouts = [...distinct.values()].filter(
    (layout) => typeof layout === "string" || layout.includes(true),
  );
  if (layouts.length === 0) return undefined;

  // One call of the limiter needs the hash of its key several times.
  let last = { key: "", hashed: "" };
  function hashParts(key: string): string {
    if (key !== last.key) last = { key, hashed: layouts.reduce(hashInKey, key) };
    return last.hashed;
  }

  // A pattern such as "*|/export" is hashed for every layout that it fits. So if a key has another layout, any of its
  // parts may be a hash in a pattern that matches it.
  function spell(key: string): string[] {
    const hashed = hashParts(key);
    const fitsOnlyLayout = layouts.length === 1 && hashed !== key;
    return fitsOnlyLayout || !key.includes("|") ? [hashed] : [hashed, ...hashAnyParts(key)];
  }

  // The limiter hashes a long key as a whole, which hides its credential too.
  const ofKey = (key: string) => countedKey(hashParts(countedKey(key)));
  return {
    id: JSON.stringify(layouts),
    ofKey,
    ofOverride(key) {
      if (isMarkedExact(key)) return markExact(ofKey(unmarkExact(key)));
      return hasWildcard(key) ? layouts.reduce(hashInPattern, key) : ofKey(key);
    },
    alias: createKeyAlias(
      spell,
      (pattern) => pattern.includes(HASH_MARK) || HASHED_LONG_KEY.test(pattern),
    ),
  };
}

function hashInKey(key: string, layout: KeyLayout): string {
  if (layout === "whole") return hashPart(key);

  const pieces = key.split("|");
  if (layout === "named") return hashNamedValues(pieces, hashPart);

  const parts = pieces.length === layout.length ? pieces : key.split(SEPARATOR_AFTER_PART);
  if (parts.length !== layout.length) return key;
  return parts.map((part, index) => (layout[index] ? hashPart(part) : part)).join("|");
}

/** Hashes the whole credentials in a pattern, as in "sk_live_9|*". The part with the "*" stays, as in "sk_test_*". */
function hashInPattern(pattern: string, layout: KeyLayout): string {
  if (layout === "whole") return pattern;

  const hashUnlessStar = (part: string) => (part.includes("*") ? part : hashPart(part));
  if (layout === "named") return hashNamedValues(pattern.split("|"), hashUnlessStar);

  const parts = pattern.split(SEPARATOR_AFTER_PART);
  if (parts.length > layout.length) return pattern;

  // The "*" may span several parts, so those after it are counted from the end.
  const starIndex = parts.findIndex((part) => part.includes("*"));
  const isCredential = (index: number) =>
    layout.at(index < starIndex ? index : index - parts.length);
  return parts.map((part, index) => (isCredential(index) ? hashUnlessStar(part) : part)).join("|");
}

/** Returns each form of a key in which some parts are hashed. */
function hashAnyParts(key: string): string[] {
  const parts = key.split(SEPARATOR_AFTER_PART);
  if (parts.length > MAX_MIXED_PARTS) return [];

  let forms: string[][] = [[]];
  for (const part of parts) {
    const choices = [...new Set([part, hashPart(part)])];
    forms = forms.flatMap((form) => choices.map((choice) => [...form, choice]));
  }
  return forms.map((form) => form.join("|"));
}

function hashNamedValues(parts: readonly string[], hashValue: (value: string) => string): string {
  const isCredential = (index: number) => index % 2 === 1 && isCredentialName(parts[index - 1]!);
  return parts.map((part, index) => (isCredential(index) ? hashValue(part) : part)).join("|");
}

function hashPart(part: string): string {
  const isHashed = HASHED_CREDENTIAL.test(part) || HASHED_LONG_KEY.test(part);
  return isHashed || isPublic(part) ? part : hashCredential(part);
}

/** An address stands in for a missing header, or is from another endpoint of the policy. "*" is Envoy's shared key. */
function isPublic(part: string): boolean {
  const address = part.replace(/^\||\/\d{1,3}$/g, "");
  return address === "" || address === "*" || address === "unknown" || isIP(address) !== 0;
}
