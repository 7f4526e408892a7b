// Reads the caller, the time and the cost from the fields of a line.

import { MAX_KEY_LENGTH, MAX_UNITS, show } from "tidegate/internal/options";
import { type chooseFields, type LogFields, NO_KEY, toAddressKey } from "./choose-fields.ts";
import type { LineFields, SkippedLine } from "./log-lines.ts";
import type { LoggedRequest } from "./logged-requests.ts";
import { INSTANTS, MIN_DATE_MS, parseInstant } from "./parse-instant.ts";

/** The key of all requests in a log without callers. */
const EVERYBODY = "all requests";

export type ChosenFields = LogFields & ReturnType<typeof chooseFields>;

export function readRequest(
  read: LineFields,
  { time, key, cost, needsAddress }: ChosenFields,
  doubts: Set<string>,
): LoggedRequest | SkippedLine {
  if (needsAddress && read("address") === undefined)
    return { problem: "has no IP address, unlike the requests", isRequest: false };
  const value = key === NO_KEY ? EVERYBODY : read(key);
  // A line without a key is another message, or a request to which the limit does not apply.
  if (value === undefined) return { problem: `has no caller in ${show(key)}`, isRequest: false };
  const address = key === "key" ? undefined : toAddressKey(value);
  const named = address ?? value;
  const text = typeof named === "number" ? String(named) : named;
  if (typeof text !== "string" || text.length > MAX_KEY_LENGTH) {
    const problem = `has no key of 1 to ${MAX_KEY_LENGTH} characters in ${show(key)}, got ${show(named)}`;
    return { problem, isRequest: true };
  }
  const atMs = readTime(read(time), time, doubts);
  if (typeof atMs !== "number") return atMs;
  if (key === "address" && address === undefined)
    doubts.add(
      "has names in place of IP addresses; if those are not your callers, choose another key",
    );
  if (cost !== undefined && read(cost) === undefined)
    doubts.add(`has requests without the field ${show(cost)}, which cost 1 each`);
  if (cost === undefined && Number(read("cost") ?? 1) !== 1)
    doubts.add('has a field "cost", but each request costs 1 unless you choose that field');
  const given = cost === undefined ? 1 : (read(cost) ?? 1);
  const units = typeof given === "string" && given.trim() !== "" ? Number(given) : given;
  if (typeof units === "number" && Number.isInteger(units) && units >= 0 && units <= MAX_UNITS)
    return { atMs, key: text, cost: units };
  return {
    problem: `has no whole number of units in ${show(cost)}, got ${show(given)}`,
    isRequest: true,
  };
}

function readTime(value: unknown, field: string, doubts: Set<string>): number | SkippedLine {
  const atMs = parseInstant(value);
  if (atMs === undefined)
    return {
      problem: `has no time in ${show(field)} ${INSTANTS}, got ${show(value)}`,
      isRequest: true,
    };
  if (/(ms|millis)$/i.test(field) && Number(value) < MIN_DATE_MS) return Number(value);
  if (atMs < MIN_DATE_MS)
    doubts.add(
      'has times that are no dates, so they are read as seconds; for milliseconds, name the field "ms"',
    );
  return atMs;
}
