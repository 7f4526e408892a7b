// Parses rates: "10/s", "100/15m", "5 per minute". If another notation would express a rejected rate, the error
// suggests it.

import { formatPeriod } from "./duration.ts";
import {
  type DecimalNumber,
  type DurationReading,
  MAX_DURATION_MS,
  MAX_TEXT_LENGTH,
  readNumber,
  tryParseDuration,
} from "./duration-text.ts";
import { MAX_UNITS, NONE_OR_UNLIMITED, optionError } from "./options.ts";
import { type FieldName, show } from "./problem.ts";

/** `units` per `periodUs` microseconds. */
export interface Rate {
  readonly units: number;
  readonly periodUs: number;
}

const EXPECTED = 'a rate such as "10/s", "100/15m" or "1/30d" (whole units)';
const EXPECTED_RANGE =
  'a rate over 1ms to 36500d in whole milliseconds, such as "10/s", "100/15m" or "1/30d"';

/** Captures the complete number at the beginning, and the rest: "1,000" and "/s". */
const AMOUNT_AND_REST = /^(?<amountText>\d[\d.,_]*)(?![\d.,_])\s*(?<rest>.+)$/s;
/** "1.000" is one in some countries, and a thousand in others. */
const THOUSANDS_POINT = /^[1-9]\d{0,2}\.\d{3}$/;
/** Captures an optional name before "/" or "per", and the period after it: "requests per second". */
const NAME_AND_PERIOD = /^(?<name>[a-z]*?)\s*(?:\/|\bper(?![a-z_]))\s*(?<text>.*)$/is;
/** Captures the unit of the period in an abbreviation such as "rps". */
const ABBREVIATION = /^[a-z]p(?<unit>[smhd])$/i;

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
  const malformed = (remark: string) => optionError(field, EXPECTED, value, remark);

  const text = typeof value === "string" ? value.trim() : "";
  const match = text.length > MAX_TEXT_LENGTH ? null : AMOUNT_AND_REST.exec(text);
  if (match === null) throw malformed("");
  const { amountText = "", rest = "" } = match.groups ?? {};

  const amount = readNumber(amountText);
  if (amount === undefined || THOUSANDS_POINT.test(amountText)) {
    throw malformed(explainUnreadableAmount(amountText));
  }

  const period = findPeriod(rest);
  const read = `read ${amountText}`;
  if (period === undefined) {
    throw malformed(`${read}, but ${show(rest)} does not start with "/" or the word "per"`);
  }
  if (period.text === "") throw malformed(`${read}, but no duration after ${show(rest)}`);

  const duration = tryParsePeriod(period.text);
  if (duration.kind === "out-of-range") throw optionError(field, EXPECTED_RANGE, value);
  if (duration.kind === "unread") {
    const why = duration.problem === "" ? "" : `: ${duration.problem}`;
    throw malformed(`${read} per ${show(period.text)}, which is not a duration${why}`);
  }

  // The amount is judged last, because a suggestion needs the period.
  const { milliseconds } = duration;
  const problem = judgeAmount(amount, period, milliseconds);
  if (problem !== undefined) throw malformed(problem);

  return { units: Number(amount.digits), periodUs: milliseconds * 1_000 };
}

/** A bare unit means one of it: "s" is "1s". */
function tryParsePeriod(text: string): DurationReading {
  const isBareUnit = /^[a-zµμ]+$/i.test(text);
  return tryParseDuration(isBareUnit ? `1${text}` : text);
}

/** Returns what is wrong with the amount of a rate; undefined if it is valid. */
function judgeAmount(amount: DecimalNumber, period: Period, periodMs: number): string | undefined {
  if (amount.digits === 0n) return NONE_OR_UNLIMITED;
  if (period.namesUnits || amount.decimals > 0) {
    const expected = period.namesUnits ? "a plain number" : "a whole number";
    return `the amount must be ${expected}${suggestWholeRate(amount, periodMs)}`;
  }
  if (amount.digits > MAX_UNITS) return `the amount must be at most ${MAX_UNITS}`;
  return undefined;
}

function explainUnreadableAmount(amount: string): string {
  const what = amount.includes(",") || THOUSANDS_POINT.test(amount) ? "ambiguous" : "not a number";
  return `${show(amount)} is ${what}: thousands are written "1000", "1,000" or "1_000"`;
}

interface Period {
  readonly text: string;
  /** Whether the units have a name before the period, as in "10 requests per second" and "10rps". */
  readonly namesUnits: boolean;
}

/** Finds the period in the text after the amount. */
function findPeriod(rest: string): Period | undefined {
  const { name, text } = NAME_AND_PERIOD.exec(rest)?.groups ?? {};
  if (text !== undefined) return { text, namesUnits: name !== "" };

  const unit = ABBREVIATION.exec(rest)?.groups?.unit;
  return unit === undefined ? undefined : { text: unit.toLowerCase(), namesUnits: true };
}

/** Returns a hint with the same rate in whole units, such as `: write "5/2s"` for 2.5/s; "" if there is none. */
function suggestWholeRate({ digits, decimals }: DecimalNumber, milliseconds: number): string {
  const scale = 10n ** BigInt(decimals);
  const common = greatestCommonDivisor(digits, scale);
  const units = digits / common;
  const periodMs = (scale / common) * BigInt(milliseconds);
  if (units > MAX_UNITS || periodMs > MAX_DURATION_MS) return "";

  // Write "10/s" instead of "10/1s".
  const period = formatPeriod(1_000 * Number(periodMs)).replace(/^1(?=\D)/, "");
  return `: write "${units}/${period}"`;
}

function greatestCommonDivisor(a: bigint, b: bigint): bigint {
  return b === 0n ? a : greatestCommonDivisor(b, a % b);
}
