// Parses rates: "10/s", "100/15m", "5 per minute". If another notation would express a rejected rate, the error
// suggests it.

import {
  type DecimalNumber,
  formatPeriod,
  MAX_DURATION_MS,
  MAX_TEXT_LENGTH,
  readDuration,
  readNumber,
} from "./duration.ts";
import { MAX_UNITS, NONE_OR_UNLIMITED, optionError } from "./options.ts";
import { type FieldName, show } from "./problem.ts";

/** `units` per `periodUs` microseconds. */
export interface Rate {
  readonly units: number;
  readonly periodUs: number;
}

const EXPECTED = 'a rate such as "10/s", "100/15m" or "1/30d" (whole units)';
const IN_RANGE =
  'a rate over 1ms to 36500d in whole milliseconds, such as "10/s", "100/15m" or "1/30d"';

/**
 * Parses a rate: whole units, "/" or "per", and a duration. A duration of one unit needs no number: "10/s", "100/15m",
 * "100/1h30m", "5 per minute", "5 per 10 minutes".
 *
 * Thousands may be grouped: "1,000/s", "1_000/s". Decimals are rejected: "2.5/s" is written "5/2s". So is a comma that
 * does not group thousands, as in "1,5/s". Units have no name, since a request can cost several of them: "10rps",
 * "10r/s" and "10 requests per second" are rejected with the hint to write "10/s".
 * @throws TidegateError INVALID_OPTION naming `field` and, if a part of the text is valid, that part.
 */
export function parseRate(field: FieldName, value: unknown): Rate {
  const unread = (remark: string) => optionError(field, EXPECTED, value, remark);
  const text = typeof value === "string" ? value.trim() : "";
  const match =
    text.length > MAX_TEXT_LENGTH ? null : /^(\d[\d.,_]*)(?![\d.,_])\s*(.+)$/s.exec(text);
  if (match === null) throw unread("");
  const [, amount = "", rest = ""] = match;
  const number = readNumber(amount);
  if (number === undefined) throw unread(problemOfAmount(amount));
  const period = periodIn(rest);
  if (period === undefined) {
    throw unread(`read ${amount}, but ${show(rest)} does not start with "/" or the word "per"`);
  }
  const { text: per, named } = period;
  if (per === "") throw unread(`read ${amount}, but no duration after ${show(rest)}`);
  const reading = readDuration(/^[a-zµμ]+$/i.test(per) ? `1${per}` : per);
  if (reading.kind === "out-of-range") throw optionError(field, IN_RANGE, value);
  if (reading.kind === "unread") {
    const why = reading.problem === "" ? "" : `: ${reading.problem}`;
    throw unread(`read ${amount} per ${show(per)}, which is not a duration${why}`);
  }
  const { milliseconds } = reading;
  if (number.digits === 0n) throw unread(NONE_OR_UNLIMITED);
  if (named || number.decimals > 0) {
    const problem = named
      ? "the amount must be a plain number"
      : "the amount must be a whole number";
    throw unread(`${problem}${suggestion(number, milliseconds)}`);
  }
  if (number.digits > MAX_UNITS) throw unread(`the amount must be at most ${MAX_UNITS}`);
  return { units: Number(number.digits), periodUs: milliseconds * 1_000 };
}

function problemOfAmount(amount: string): string {
  const what = amount.includes(",") ? "ambiguous" : "not a number";
  return `${show(amount)} is ${what}: thousands are written "1000", "1,000" or "1_000"`;
}

/**
 * Returns the period after the units, and whether the units have a name, as in "10 requests per second", "10r/s",
 * "10rps".
 */
function periodIn(rest: string): { text: string; named: boolean } | undefined {
  const match = /^([a-z]*?)\s*(?:\/|\bper(?![a-z_]))\s*(.*)$/is.exec(rest);
  if (match !== null) return { text: match[2]!, named: match[1] !== "" };
  const short = /^[a-z]p([smhd])$/i.exec(rest);
  return short === null ? undefined : { text: short[1]!.toLowerCase(), named: true };
}

/** Returns a hint with the same rate in whole units; "" if there is none. */
function suggestion({ digits, decimals }: DecimalNumber, milliseconds: number): string {
  const scale = 10n ** BigInt(decimals);
  const common = greatestCommonDivisor(digits, scale);
  const units = digits / common;
  const periodMs = (scale / common) * BigInt(milliseconds);
  if (units > MAX_UNITS || periodMs > MAX_DURATION_MS) return "";
  // "10/s" instead of "10/1s".
  const period = formatPeriod(1_000 * Number(periodMs)).replace(/^1(?=\D)/, "");
  return `: write "${units}/${period}"`;
}

function greatestCommonDivisor(a: bigint, b: bigint): bigint {
  return b === 0n ? a : greatestCommonDivisor(b, a % b);
}
