// Chooses the fields with the caller and the time by their values, because a name alone can mislead: "key" may be the
// name of a file, and "ms" a duration.

import { addressKey, DEFAULT_IPV6_PREFIX, show } from "tidegate/internal/options";
import { KEYS, lastOf, type SplitLine } from "./log-lines.ts";
import { MIN_DATE_MS, parseInstant } from "./parse-instant.ts";

/**
 * Names of the fields to read from each line. By default, the time and the key are chosen by their values.
 * @internal
 */
export interface LogFields {
  readonly time?: string;
  /** With "none", all requests share one limit. */
  readonly key?: string;
  /** If it is absent, each request costs 1. */
  readonly cost?: string;
}

/** Its message follows the name of the log, as "has no requests" does. */
export class RejectedLog extends Error {}

export const NO_KEY = "none";
const MAX_DATE_MS = Date.UTC(2100, 0);
/** Bounds the work if the lines have ever new names. */
const MAX_NAMES = 200;
const RISES_PER_FALL = 3;
const MAX_LISTED = 20;
const FILE_NAME =
  /\/.*\.[a-z]\w{1,4}$|\.(jpe?g|png|gif|webp|svg|pdf|txt|csv|json|html?|css|[jt]s|zip|gz|mp[34])(:\d+)*$/i;

type Sample = readonly SplitLine[];

/** Returns the key of an IP address as the middleware counts it; undefined for other values. */
export function toAddressKey(value: unknown): string | undefined {
  return addressKey(String(lastOf(value)), DEFAULT_IPV6_PREFIX);
}

/** @throws RejectedLog with the candidates, if the choice is ambiguous. */
export function chooseFields(sample: Sample, given: LogFields, doubts: Set<string>) {
  const key = given.key ?? chooseKey(sample, given, doubts);
  const requests = sample.filter(({ fields }) => key === NO_KEY || fields(key) !== undefined);
  const time = given.time ?? chooseTime(requests, { ...given, key });
  // An ID or an expiry date looks like a time too.
  if (given.time === undefined && time !== "time" && time !== "ms")
    doubts.add(
      `has dates in ${show(time)}; if those are not the times of the requests, choose another field with --time`,
    );
  const withAddress = valuesOf(requests, "address").length;
  if (given.key && key !== NO_KEY && withAddress > 0 && withAddress < requests.length)
    doubts.add(
      "has lines without an IP address, which count as requests too; if they are other messages, filter them out",
    );
  // Without a key, only its address tells a request from the other messages of a server.
  return { key, time, needsAddress: key === NO_KEY && withAddress > 0 };
}

function chooseKey(sample: Sample, given: LogFields, doubts: Set<string>): string {
  const names = listNames(sample, given);
  const has = (name: string) => valuesOf(sample, name).length > 0;
  const hasAddresses = (name: string) => isMostly(valuesOf(sample, name), toAddressKey);
  // An address that never changes may be the server's own.
  const changes = (name: string) => new Set(valuesOf(sample, name).map(toAddressKey)).size > 1;
  const candidates = hasAddresses("address") ? ["address"] : [];
  if (!candidates.some(changes))
    candidates.push(...names.filter((name) => hasAddresses(name) && changes(name)));
  const hasFiles = isMostly(valuesOf(sample, "key"), (value) => FILE_NAME.test(String(value)));
  if (has("key") && !hasFiles && !candidates.some((name) => KEYS.includes(name)))
    candidates.push("key");
  if (candidates.length > 1) throw askFor("key", candidates, sample);
  const [found = "address"] = candidates;
  // Any string can be a key, so the choice is only certain if the time is the only other field.
  if (found === "key" && names.filter((name) => name !== "cost").length > (given.time ? 1 : 2))
    throw askFor("key", names, sample);
  if (KEYS.includes(found)) return "key";
  if (found !== "address")
    doubts.add(
      `has IP addresses in ${show(found)}; if those are not your callers, choose another key`,
    );
  if (has(found)) return found;
  // One field is the time.
  if (names.length > (given.time ? 0 : 1)) throw askFor("key", names, sample);
  doubts.add(
    "names no callers, so all its requests share one limit; if a field has them, choose it as the key",
  );
  return NO_KEY;
}

function chooseTime(sample: Sample, given: LogFields): string {
  const timesIn = (name: string) => valuesOf(sample, name).map(parseInstant);
  const hasDates = (name: string) =>
    isMostly(timesIn(name), (ms = 0) => ms >= MIN_DATE_MS && ms < MAX_DATE_MS);
  if (hasDates("time")) return "time";
  const names = listNames(sample, given);
  const relative = ["time", "ms"].filter(
    (name) => !hasDates(name) && isMostly(timesIn(name), (ms) => ms !== undefined),
  );
  const candidates = [
    ...names.filter(hasDates),
    ...relative.filter((name) => isRising(timesIn(name))),
  ];
  if (candidates.length > 1) throw askFor("time", candidates, sample);
  if (candidates.length === 1 || relative.length === 0) return candidates[0] ?? "time";
  // If the only field that is left never changes, the log is a single burst.
  if (names.length === 1 && new Set(timesIn(relative[0]!)).size === 1) return relative[0]!;
  throw askFor("time", names, sample);
}

/** The time since the start of a recording rarely falls from one line to the next. A duration often does. */
function isRising(times: readonly (number | undefined)[]): boolean {
  const steps = times.slice(1).map((ms, index) => ms! - times[index]!);
  const rises = steps.filter((step) => step > 0).length;
  return steps.length === 0 || rises > RISES_PER_FALL * steps.filter((step) => step < 0).length;
}

function askFor(option: "key" | "time", names: readonly string[], sample: Sample): RejectedLog {
  const list = names
    .slice(0, MAX_LISTED)
    .map((name) => `${name} (${show(valuesOf(sample, name)[0])})`);
  const [subject, otherwise] =
    option === "key"
      ? ["caller", `; with --key ${NO_KEY}, all requests share one limit`]
      : ["time", ""];
  return new RejectedLog(
    `has no field that is clearly the ${subject}; choose one with --${option}: ${list.join(", ")}${otherwise}`,
  );
}

/** Leaves out the fields that are already in use. */
function listNames(sample: Sample, { time, key, cost }: LogFields): string[] {
  const names = new Set(sample.flatMap(({ names }) => names));
  for (const name of [time, key, cost]) if (name) names.delete(name.toLowerCase());
  return [...names].slice(0, MAX_NAMES);
}

function valuesOf(sample: Sample, name: string): unknown[] {
  return sample.map(({ fields }) => fields(name)).filter((value) => value !== undefined);
}

function isMostly<Value>(values: readonly Value[], test: (value: Value) => unknown): boolean {
  return values.filter(test).length > values.length / 2;
}
