// Tells exact keys from patterns such as "vip-*". An application's callers can choose their keys, so a key never counts
// as a pattern. Calls only warn of one that looks so, because those callers' requests must not fail.
//
// The `key` of an override may be a pattern. There, "exact(a*)" stands for nothing but the key "a*".

import { MIN_IPV6_PREFIX } from "../options/client-ip.ts";
import { optionError } from "../options/options.ts";
import { looksLikeWideRange } from "../options/range-notation.ts";

/** The message leaves out the key, which may be secret or personal. */
export const EXACT_KEY_WARNING = {
  code: "TIDEGATE_EXACT_KEY",
  message:
    'reset() and block() do not support "*" patterns or IP ranges, so only the key with exactly that name was ' +
    "changed. To reset many keys, include a version number in them and increase it. To block many, use an " +
    "override.",
};

export const EXACT_OVERRIDE_WARNING = {
  code: "TIDEGATE_EXACT_KEY",
  message:
    'setOverride() got a key with a "*" or an IP range, so only the key with exactly that name was changed. For ' +
    "many keys, pass { pattern }.",
};

const EXACT_START = "exact(";
const WILDCARD = /\*/;
/** Such as "10.0.0.0/8". */
const IPV4_RANGE = /^(\d+\.){3}\d+\/\d+$/;

/** Reads the argument `key` of setOverride(), and returns the key of the override. */
export function readKeyOrPattern(key: string | { readonly pattern: string }): string {
  if (typeof key === "object" && typeof key?.pattern === "string") return key.pattern;
  if (typeof key !== "string") throw optionError("key", "a key or a pattern", key);
  return markExact(key);
}

/** No caller has so wide a range as its key, so a block of that name would stop nobody. */
export function rejectBlockOfRange(
  key: unknown,
  overrides: readonly { blocked?: boolean }[],
): void {
  if (typeof key !== "string" || !looksLikeWideRange(key, MIN_IPV6_PREFIX)) return;
  if (overrides.some((override) => override?.blocked)) {
    throw optionError("key", "passed as { pattern } to block an IP range", key);
  }
}

/** Returns the key of an override that matches no other caller than this one. Most keys stay as they are. */
export function markExact(key: string): string {
  const isAmbiguous = key.includes("*") || looksLikeWideRange(key) || isMarkedExact(key);
  return isAmbiguous ? `${EXACT_START}${key})` : key;
}

export function isMarkedExact(overrideKey: string): boolean {
  return overrideKey.startsWith(EXACT_START) && overrideKey.endsWith(")");
}

/** The reverse of markExact(). A pattern stays as it is. */
export function unmarkExact(overrideKey: string): string {
  return isMarkedExact(overrideKey) ? overrideKey.slice(EXACT_START.length, -1) : overrideKey;
}

/** Whether the key of an override has a "*" that stands for any text. */
export function hasWildcard(overrideKey: string): boolean {
  return overrideKey.includes("*") && !isMarkedExact(overrideKey);
}

/** An IPv6 network does not count as a pattern, because it is the usual key of one client. */
export function looksLikePattern(key: string): boolean {
  return WILDCARD.test(key) || IPV4_RANGE.test(key);
}
