// Chooses the fields with the caller and the time by their values, because a name alone can mislead: "key" may be the
// name of a file, and "ms" a duration.

import { addressKey, DEFAULT_IPV6_PREFIX, show } from "tidegate/internal/options";
import { KEY_NAMES, lastHop, type SplitLine } from "./line-fields.ts";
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

export interface ChosenFields extends LogFields {
  readonly time: string;
  readonly key: string;
  /** Without a key, only its IP address tells a request from the other messages of a server. */
  readonly needsAddress: boolean;
}

/** Its message is the end of a sentence that begins with the name of the log, such as "has no requests". */
export class RejectedLog extends Error {}

export const NO_KEY = "none";
const MAX_DATE_MS = Date.UTC(2100, 0);
/** Bounds the work if the lines have ever new names. */
const MAX_NAMES = 200;
/** A field counts as rising if it rises more than this many times as often as it falls. */
const RISES_PER_FALL = 3;
const MAX_LISTED_FIELDS = 20;
const FILE_NAME =
  /\/.*\.[a-z]\w{1,4}$|\.(jpe?g|png|gif|webp|svg|pdf|txt|csv|json|html?|css|[jt]s|zip|gz|mp[34])(:\d+)*$/i;

type Sample = readonly SplitLine[];

/** Returns the key of an IP address as the middleware counts it; undefined for other values. */
export function toAddressKey(value: unknown): string | undefined {
  return addressKey(String(lastHop(value)), DEFAULT_IPV6_PREFIX);
}

/**
 * Chooses the fields that the user has not named.
 * @param doubts receives the choices that may be wrong, each as the end of a sentence about the log.
 * @throws RejectedLog with the candidates, if a choice is ambiguous.
 */
export function chooseFields(sample: Sample, given: LogFields, doubts: Set<string>): ChosenFields {
  const key = given.key ?? chooseKey(sample, given, doubts);
  const requests = sample.filter(({ fields }) => key === NO_KEY || fields(key) !== undefined);
  const time = given.time ?? chooseTime(requests, { ...given, key });

  // An ID or an expiry date looks like a time too.
  if (given.time === undefined && time !== "time" && time !== "ms") {
    doubts.add(
      `has dates in ${show(time)}; if those are not the times of the requests, choose another field with --time`,
    );
  }
  const withAddress = valuesOf(requests, "address").length;
  if (given.key && key !== NO_KEY && withAddress > 0 && withAddress < requests.length) {
    doubts.add(
      "has lines without an IP address, which count as requests too; if they are other messages, filter them out",
    );
  }
  return { ...given, key, time, needsAddress: key === NO_KEY && withAddress > 0 };
}

function chooseKey(sample: Sample, given: LogFields, doubts: Set<string>): string {
  const names = listNames(sample, given);
  const candidates = listKeyCandidates(sample, names);
  if (candidates.length > 1) throw askForKey(candidates, sample);

  const [chosen = "address"] = candidates;
  // Unless the user has named it, one of the names is that of the time.
  const timeFields = given.time ? 0 : 1;
  // Any string can be a key, so the field "key" is only certain if the log has no other one that could be meant.
  const possibleKeys = names.filter((name) => name !== "cost").length - timeFields;
  if (chosen === "key" && possibleKeys > 1) throw askForKey(names, sample);
  if (KEY_NAMES.includes(chosen)) return "key";

  if (chosen !== "address") {
    doubts.add(
      `has IP addresses in ${show(chosen)}; if those are not your callers, choose another key`,
    );
  }
  if (valuesOf(sample, chosen).length > 0) return chosen;

  if (names.length > timeFields) throw askForKey(names, sample);
  doubts.add(
    "names no callers, so all its requests share one limit; if a field has them, choose it as the key",
  );
  return NO_KEY;
}

/** Returns the fields with IP addresses, and the field "key" unless it has the names of files. */
function listKeyCandidates(sample: Sample, names: readonly string[]): string[] {
  const hasAddresses = (name: string) => isMostly(valuesOf(sample, name), toAddressKey);
  // An IP address that never changes may be the server's own.
  const varies = (name: string) => new Set(valuesOf(sample, name).map(toAddressKey)).size > 1;

  const candidates = hasAddresses("address") ? ["address"] : [];
  if (!candidates.some(varies)) {
    candidates.push(...names.filter((name) => hasAddresses(name) && varies(name)));
  }

  const keys = valuesOf(sample, "key");
  const areFileNames = isMostly(keys, (value) => FILE_NAME.test(String(value)));
  const isListed = candidates.some((name) => KEY_NAMES.includes(name));
  if (keys.length > 0 && !areFileNames && !isListed) candidates.push("key");
  return candidates;
}

/** A time is a date, or it counts from the start of the recording. */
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
  if (candidates.length > 1) throw askForTime(candidates, sample);
  if (candidates[0] !== undefined) return candidates[0];

  // If no field looks like a time, each line will report that it lacks one.
  const [notRising] = relative;
  if (notRising === undefined) return "time";
  // If the only field that is left never changes, the log is a single burst.
  if (names.length === 1 && new Set(timesIn(notRising)).size === 1) return notRising;
  throw askForTime(names, sample);
}

/** The time since the start of a recording rarely falls from one line to the next. A duration often does. */
function isRising(times: readonly (number | undefined)[]): boolean {
  // A step from or to an invalid time is NaN, which neither rises nor falls.
  const steps = times.slice(1).map((ms, index) => Number(ms) - Number(times[index]));
  const rises = steps.filter((step) => step > 0).length;
  const falls = steps.filter((step) => step < 0).length;
  return steps.length === 0 || rises > RISES_PER_FALL * falls;
}

function askForKey(names: readonly string[], sample: Sample): RejectedLog {
  return new RejectedLog(
    `has no field that is clearly the caller; choose one with --key: ${listWithExamples(names, sample)}; ` +
      `with --key ${NO_KEY}, all requests share one limit`,
  );
}

function askForTime(names: readonly string[], sample: Sample): RejectedLog {
  return new RejectedLog(
    `has no field that is clearly the time; choose one with --time: ${listWithExamples(names, sample)}`,
  );
}

function listWithExamples(names: readonly string[], sample: Sample): string {
  const listed = names.slice(0, MAX_LISTED_FIELDS);
  return listed.map((name) => `${name} (${show(valuesOf(sample, name)[0])})`).join(", ");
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
