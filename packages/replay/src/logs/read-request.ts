// Reads the caller, the time and the cost from the fields of a line.

import { MAX_KEY_LENGTH, MAX_UNITS, show } from "tidegate/internal/options";
import {
  adviseOnDate,
  adviseOnThousands,
  IS_ROUNDED,
  isRoundedNumber,
  readGroupedNumber,
  readWholeNumber,
} from "tidegate-schema";
import { HAS_INVALID_BYTES, REPLACEMENT } from "tidegate-schema/text";
import {
  ADDRESS_FIELD,
  type ChosenFields,
  KEY_FIELD,
  NO_KEY,
  toAddressKey,
} from "./choose-fields.ts";
import { isSkipped, type LineFields, type SkippedLine } from "./line-fields.ts";
import { INSTANTS, MIN_DATE_MS, parseInstant } from "./parse-instant.ts";
import type { LoggedRequest } from "./replay-times.ts";

/** The key of all requests in a log without callers. */
const EVERYBODY = "all requests";

/** The clock of a replay counts in microseconds, which are exact until the year 2255. */
const MAX_TIME_MS = Date.UTC(2255, 0);

const MILLISECONDS_FIELD = /(ms|millis)$/i;

/**
 * Each step returns its value, or the reason to skip the line.
 * @param doubts receives the assumptions that may be wrong, each as the end of a sentence about the log.
 */
export function readRequest(
  read: LineFields,
  fields: ChosenFields,
  doubts: Set<string>,
): LoggedRequest | SkippedLine {
  if (fields.needsAddress && read(ADDRESS_FIELD) === undefined) {
    return { problem: "has no IP address, unlike the requests", isRequest: false };
  }

  // A line without a caller is another message, or a request to which the limit does not apply.
  const caller = fields.key === NO_KEY ? EVERYBODY : read(fields.key);
  if (caller === undefined) {
    return { problem: `has no caller in ${show(fields.key)}`, isRequest: false };
  }

  // The field "key" is taken as it is. In other fields, an IP address is normalised as by the middleware.
  const address = fields.key === KEY_FIELD ? undefined : toAddressKey(caller);
  const key = readKey(address ?? caller, fields.key);
  if (isSkipped(key)) return key;

  const atMs = readTime(read(fields.time), fields.time, doubts);
  if (isSkipped(atMs)) return atMs;

  // Only a line with a valid time is surely a request, so only now does a missing address raise a doubt.
  if (fields.key === ADDRESS_FIELD && address === undefined) {
    doubts.add(
      "has names in place of IP addresses; if those are not your callers, choose another key",
    );
  }

  const cost = readCost(read, fields.cost, doubts);
  if (isSkipped(cost)) return cost;
  return { atMs, key, cost };
}

function readKey(value: unknown, field: string): string | SkippedLine {
  const key = typeof value === "number" ? String(value) : value;
  if (typeof key !== "string" || key.length > MAX_KEY_LENGTH) {
    return unreadable(
      `has no key of 1 to ${MAX_KEY_LENGTH} characters in ${show(field)}, got ${show(value)}`,
    );
  }

  // Either would merge different callers into one.
  if (key.includes(REPLACEMENT))
    return unreadable(`has the key ${show(key)}, which ${HAS_INVALID_BYTES}`);
  if (isRoundedNumber(key)) return unreadable(`has the key ${show(key)}, which ${IS_ROUNDED}`);
  return key;
}

function readTime(value: unknown, field: string, doubts: Set<string>): number | SkippedLine {
  const atMs = parseInstant(value);
  if (atMs === undefined) return rejectTime(value, field);

  // A small number counts from the start of the recording, and only the name of its field can tell its unit.
  if (MILLISECONDS_FIELD.test(field) && Number(value) < MIN_DATE_MS) return Number(value);
  if (atMs > MAX_TIME_MS) return rejectTime(value, field);
  if (atMs < MIN_DATE_MS) {
    doubts.add(
      'has times that are no dates, so they are read as seconds; for milliseconds, name the field "ms"; ' +
        "if a spreadsheet has turned dates into numbers, format their column as a date",
    );
  }
  return atMs;
}

function rejectTime(value: unknown, field: string): SkippedLine {
  const problem = `has no time in ${show(field)} ${INSTANTS}, got ${show(value)}`;
  return unreadable(problem, adviseOnDate(value));
}

function readCost(
  read: LineFields,
  field: string | undefined,
  doubts: Set<string>,
): number | SkippedLine {
  if (field === undefined) {
    if (Number(read("cost") ?? 1) !== 1) {
      doubts.add('has a field "cost", but each request costs 1 unless you choose that field');
    }
    return 1;
  }

  const value = read(field);
  if (value === undefined) {
    doubts.add(`has requests without the field ${show(field)}, which cost 1 each`);
    return 1;
  }

  const text = typeof value === "string" ? value.trim() : "";
  const remedy = adviseOnThousands(text);
  const units =
    text === "" || remedy
      ? value
      : (readGroupedNumber(text) ?? readWholeNumber(text) ?? Number(text));
  if (typeof units === "number" && Number.isInteger(units) && units >= 0 && units <= MAX_UNITS) {
    return units;
  }
  return unreadable(`has no whole number of units in ${show(field)}, got ${show(value)}`, remedy);
}

function unreadable(problem: string, remedy?: string): SkippedLine {
  return { problem: remedy ? `${problem}; ${remedy}` : problem, isRequest: true };
}
