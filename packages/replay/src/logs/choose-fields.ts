// Chooses the fields of a log that the user has not named. The values in a sample of lines decide, because a name alone
// can mislead: a field "key" may have the names of files.

import { addressKey, DEFAULT_IPV6_PREFIX, show } from "tidegate/internal/options";
import { chooseTime, USUAL_TIME_FIELDS } from "./choose-time.ts";
import { KEY_NAMES, lastHop } from "./line-fields.ts";
import {
  isMostly,
  listNames,
  listWithExamples,
  RejectedLog,
  type Sample,
  valuesOf,
} from "./log-sample.ts";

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

/** A choice, and the reasons why it may be wrong. Each is the end of a sentence about the log. */
interface Guess<Choice> {
  readonly choice: Choice;
  readonly doubts: readonly string[];
}

export const NO_KEY = "none";
// Standard names, which each format maps to its own fields. For example, "address" also finds "remote_addr".
export const ADDRESS_FIELD = "address";
export const KEY_FIELD = "key";

/** A path with any extension, or a name with a common one: "/a/b.xyz", "logo.png", "main.ts:12". */
const FILE_NAME =
  /\/.*\.[a-z]\w{1,4}$|\.(jpe?g|png|gif|webp|svg|pdf|txt|csv|json|html?|css|[jt]s|zip|gz|mp[34])(:\d+)*$/i;

const NO_CALLERS =
  "names no callers, so all its requests share one limit; if a field has them, choose it as the key";
const LINES_WITHOUT_ADDRESS =
  "has lines without an IP address, which count as requests too; if they are other messages, filter them out";

/** @throws RejectedLog with the candidates, if a choice is ambiguous. */
export function chooseFields(sample: Sample, given: LogFields): Guess<ChosenFields> {
  const key = given.key === undefined ? guessKey(sample, given) : certain(given.key);
  const hasCallers = key.choice !== NO_KEY;
  const requests = sample.filter(({ fields }) => !hasCallers || fields(key.choice) !== undefined);
  const time =
    given.time === undefined
      ? guessTime(requests, listNames(requests, [key.choice, given.cost]))
      : certain(given.time);

  const doubts = [...key.doubts, ...time.doubts];
  const addressCount = valuesOf(requests, ADDRESS_FIELD).length;
  const hasSomeAddresses = addressCount > 0 && addressCount < requests.length;
  if (given.key && hasCallers && hasSomeAddresses) doubts.push(LINES_WITHOUT_ADDRESS);

  const needsAddress = !hasCallers && addressCount > 0;
  return { choice: { ...given, key: key.choice, time: time.choice, needsAddress }, doubts };
}

/** Returns the key of an IP address as the middleware counts it; undefined for other values. */
export function toAddressKey(value: unknown): string | undefined {
  return addressKey(String(lastHop(value)), DEFAULT_IPV6_PREFIX);
}

function guessTime(sample: Sample, names: readonly string[]): Guess<string> {
  const field = chooseTime(sample, names);
  if (USUAL_TIME_FIELDS.includes(field)) return certain(field);

  // An ID or an expiry date looks like a time too.
  const doubt =
    `has dates in ${show(field)}; ` +
    "if those are not the times of the requests, choose another field with --time";
  return { choice: field, doubts: [doubt] };
}

/** A log names its callers in one of three ways: by the usual address field, by "key", or by other IP addresses. */
function guessKey(sample: Sample, given: LogFields): Guess<string> {
  const names = listNames(sample, [given.time, given.cost]);
  const candidates = listKeyCandidates(sample, names);
  if (candidates.length > 1) throw askForKey(candidates, sample);

  const [field = ADDRESS_FIELD] = candidates;
  if (field === ADDRESS_FIELD) return guessAddressOrNone(sample, names, given);
  if (field === KEY_FIELD) return confirmKeyField(sample, names, given);
  if (isNamedLikeKey(field)) return certain(KEY_FIELD);

  const doubt = `has IP addresses in ${show(field)}; if those are not your callers, choose another key`;
  return { choice: field, doubts: [doubt] };
}

/** Without addresses, a log has no callers only if it has nothing but times. */
function guessAddressOrNone(
  sample: Sample,
  names: readonly string[],
  given: LogFields,
): Guess<string> {
  if (valuesOf(sample, ADDRESS_FIELD).length > 0) return certain(ADDRESS_FIELD);
  if (countBesidesTime(names, given) > 0) throw askForKey(names, sample);
  return { choice: NO_KEY, doubts: [NO_CALLERS] };
}

/** Any string can be a key, so the field "key" is only certain if the log has no other one that could be meant. */
function confirmKeyField(
  sample: Sample,
  names: readonly string[],
  given: LogFields,
): Guess<string> {
  const withoutCost = names.filter((name) => name !== "cost");
  if (countBesidesTime(withoutCost, given) > 1) throw askForKey(names, sample);
  return certain(KEY_FIELD);
}

/** If the user has named the field with the time, it is not among `names`. Otherwise one of them must be it. */
function countBesidesTime(names: readonly string[], given: LogFields): number {
  return given.time ? names.length : names.length - 1;
}

/** Whether the standard name "key" finds this field. */
function isNamedLikeKey(name: string): boolean {
  return KEY_NAMES.includes(name);
}

/** Returns the fields with IP addresses, and the field "key" unless it is among those or has the names of files. */
function listKeyCandidates(sample: Sample, names: readonly string[]): string[] {
  const addressFields = listAddressFields(sample, names);
  if (addressFields.some(isNamedLikeKey)) return addressFields;

  const keys = valuesOf(sample, KEY_FIELD);
  const looksLikeCallers =
    keys.length > 0 && !isMostly(keys, (value) => FILE_NAME.test(String(value)));
  return looksLikeCallers ? [...addressFields, KEY_FIELD] : addressFields;
}

/**
 * If the usual field has various IP addresses, those are the callers. If it always has the same one, that may be a
 * proxy's or the server's own, so every field with various addresses is a candidate too.
 */
function listAddressFields(sample: Sample, names: readonly string[]): string[] {
  const hasAddresses = (name: string) => isMostly(valuesOf(sample, name), toAddressKey);
  const varies = (name: string) => new Set(valuesOf(sample, name).map(toAddressKey)).size > 1;

  const isUsualFieldFilled = hasAddresses(ADDRESS_FIELD);
  if (isUsualFieldFilled && varies(ADDRESS_FIELD)) return [ADDRESS_FIELD];

  const others = names.filter((name) => hasAddresses(name) && varies(name));
  return isUsualFieldFilled ? [ADDRESS_FIELD, ...others] : others;
}

function certain(field: string): Guess<string> {
  return { choice: field, doubts: [] };
}

function askForKey(names: readonly string[], sample: Sample): RejectedLog {
  return new RejectedLog(
    `has no field that is clearly the caller; choose one with --key: ${listWithExamples(names, sample)}; ` +
      `with --key ${NO_KEY}, all requests share one limit`,
  );
}
