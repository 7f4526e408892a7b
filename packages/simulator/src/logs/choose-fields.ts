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
const STANDARD_ADDRESS = "address";
const STANDARD_KEY = "key";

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
  const hasKey = key.choice !== NO_KEY;
  const requests = sample.filter(({ fields }) => !hasKey || fields(key.choice) !== undefined);
  const time =
    given.time === undefined
      ? guessTime(requests, listNames(requests, [key.choice, given.cost]))
      : certain(given.time);

  const doubts = [...key.doubts, ...time.doubts];
  const addressCount = valuesOf(requests, STANDARD_ADDRESS).length;
  const hasSomeAddresses = addressCount > 0 && addressCount < requests.length;
  if (given.key && hasKey && hasSomeAddresses) doubts.push(LINES_WITHOUT_ADDRESS);

  const needsAddress = !hasKey && addressCount > 0;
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

function guessKey(sample: Sample, given: LogFields): Guess<string> {
  const names = listNames(sample, [given.time, given.cost]);
  // Unless the user has named it, one of the names is that of the time.
  const timeFields = given.time ? 0 : 1;

  const candidates = listKeyCandidates(sample, names);
  if (candidates.length > 1) throw askForKey(candidates, sample);
  const [field = STANDARD_ADDRESS] = candidates;

  if (field === STANDARD_ADDRESS) {
    if (valuesOf(sample, field).length > 0) return certain(field);
    if (names.length > timeFields) throw askForKey(names, sample);
    return { choice: NO_KEY, doubts: [NO_CALLERS] };
  }

  // Any string can be a key, so the field "key" is only certain if the log has no other one that could be meant.
  const possibleKeys = names.filter((name) => name !== "cost").length - timeFields;
  if (field === STANDARD_KEY && possibleKeys > 1) throw askForKey(names, sample);
  if (KEY_NAMES.includes(field)) return certain(STANDARD_KEY);

  const doubt = `has IP addresses in ${show(field)}; if those are not your callers, choose another key`;
  return { choice: field, doubts: [doubt] };
}

/** Returns the fields with IP addresses, and the field "key" unless it has the names of files. */
function listKeyCandidates(sample: Sample, names: readonly string[]): string[] {
  const withAddresses = listAddressFields(sample, names);
  const includesKey = withAddresses.some((name) => KEY_NAMES.includes(name));

  const keys = valuesOf(sample, STANDARD_KEY);
  const hasKeys = keys.length > 0 && !isMostly(keys, (value) => FILE_NAME.test(String(value)));
  return hasKeys && !includesKey ? [...withAddresses, STANDARD_KEY] : withAddresses;
}

/** An IP address that never changes may be the server's own. So the standard field has rivals unless it varies. */
function listAddressFields(sample: Sample, names: readonly string[]): string[] {
  const hasAddresses = (name: string) => isMostly(valuesOf(sample, name), toAddressKey);
  const varies = (name: string) => new Set(valuesOf(sample, name).map(toAddressKey)).size > 1;

  const standard = [STANDARD_ADDRESS].filter(hasAddresses);
  if (standard.some(varies)) return standard;
  return [...standard, ...names.filter((name) => hasAddresses(name) && varies(name))];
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
