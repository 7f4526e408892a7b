// Formats values in the syntax of Structured Field Values for HTTP (RFC 9651), which the RateLimit headers use.

import { TidegateError } from "../../../errors.ts";

const MAX_INTEGER = 999_999_999_999_999;

const PRINTABLE_ASCII = /^[ -~]*$/;
/** Printable ASCII without quotes and backslashes, as nearly all names are. */
const NEEDS_NO_ESCAPES = /^[ !#-[\]-~]*$/;

/** Rounds a number down to an Integer of §3.3.1, which has up to 15 digits. Negative numbers and NaN become 0. */
export function structuredInteger(value: number): number {
  return value > 0 ? Math.min(Math.floor(value), MAX_INTEGER) : 0;
}

/**
 * Formats the name of a limit as a String of §3.3.3.
 * @throws TidegateError INVALID_OPTION if it is not printable ASCII. Names that a limiter has checked always are.
 */
export function structuredString(name: string): string {
  if (NEEDS_NO_ESCAPES.test(name)) return `"${name}"`;

  if (!PRINTABLE_ASCII.test(name)) {
    const message = `a limit's name must be printable ASCII to be sent in a header, got ${JSON.stringify(name)}`;
    throw new TidegateError("INVALID_OPTION", message, { field: "name" });
  }
  return `"${name.replace(/["\\]/g, "\\$&")}"`;
}
