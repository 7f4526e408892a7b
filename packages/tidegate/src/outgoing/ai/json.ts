// Reads untrusted JSON: the requests to language models, and their responses.

import { MAX_UNITS } from "../../options/options.ts";
import { isObjectLike } from "../../platform/untyped.ts";

// biome-ignore lint/suspicious/noExplicitAny: JSON from outside. Numbers pass countOf() before they are used.
export type Json = any;

/** Returns the object in a JSON string; undefined for anything else. */
export function parseObject(text: unknown): Json {
  if (typeof text !== "string" || !/^\s*\{/.test(text)) return undefined;
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** Returns a value that is a count, such as a number of tokens; undefined for anything else. */
export function countOf(value: unknown): number | undefined {
  return typeof value === "number" && value >= 0 ? Math.min(value, MAX_UNITS) : undefined;
}

/** Returns the largest count in some fields of an object; undefined if none of them has one. */
export function largestCount(object: Json, fields: readonly string[]): number | undefined {
  const counts = fields
    .map((field) => countOf(object?.[field]))
    .filter((count) => count !== undefined);
  return counts.length === 0 ? undefined : Math.max(...counts);
}

/** Returns the objects in a list; none if the value is no list. */
export function objectsIn(value: unknown): Json[] {
  return Array.isArray(value) ? value.filter(isObjectLike) : [];
}
