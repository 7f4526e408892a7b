// The query strings of admin requests.

import { requestError } from "tidegate/internal/options";
import { toMs } from "tidegate-control/base";
import * as v from "valibot";
import { optionalOf, parameter } from "../../base/json-schemas.ts";
import { requestQuery } from "../../calls/requests.ts";
import { MAX_OVERRIDES } from "./edits/request-bodies.ts";

export const DEFAULT_PAGE_SIZE = 100;
const MAX_PAGE_SIZE = MAX_OVERRIDES;

const ISO_TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d)$/;

const isPageSize = (size: unknown) =>
  Number.isInteger(size) && Number(size) >= 1 && Number(size) <= MAX_PAGE_SIZE;

const pageEntries = {
  after: parameter("To get the next page, pass the `next` of the previous one."),
  limit: optionalOf(v.custom<number>(isPageSize, `a whole number from 1 to ${MAX_PAGE_SIZE}`), {
    type: "integer",
    minimum: 1,
    maximum: MAX_PAGE_SIZE,
    description: `The most items on a page. The default is ${DEFAULT_PAGE_SIZE}.`,
  }),
};

export const changesQuery = v.strictObject({
  search: parameter(
    "Lists only changes whose policy, key, author, caller, reason or summary contains this text. Case is ignored.",
  ),
  from: parameter("Lists only changes since this time, such as 2027-01-31T03:00:00Z."),
  to: parameter("Lists only changes before this time."),
  ...pageEntries,
});

export const overridesQuery = v.strictObject({
  search: parameter(
    'Lists only overrides whose key or plan contains this text. Case is ignored. "blocked" and ' +
      '"unlimited" find the overrides of that kind.',
  ),
  key: parameter("Lists only the override with exactly this key or pattern."),
  ...pageEntries,
  format: optionalOf(
    v.picklist(["json", "csv"], '"json" or "csv"'),
    "With `csv`, the response is the file that the export of the policy names as `overridesFile`. It has " +
      "no pages.",
  ),
});

/** Asks for the state of a key. With a range of time, the response also has the key's traffic in it, as `recent`. */
export const keyQuery = v.strictObject({
  ...requestQuery.entries,
  from: parameter(
    "The start of a range, such as 2027-01-31T03:00:00Z. The response then has the key's denials in that " +
      "range, as `recent`.",
  ),
  to: parameter("The end of the range for `recent`. Without `from`, the range is 15 minutes long."),
});

/** Like keyQuery, but it may name a denial instead of a key. A denied client gets that id in the field `instance`. */
export const explainQuery = v.strictObject({
  ...v.partial(keyQuery).entries,
  id: parameter(
    "The id of a denial to explain, from the `instance` of its problem details. Pass it instead of the " +
      "other parameters.",
  ),
});

export const policiesQuery = v.strictObject({
  format: v.optional(v.picklist(["json", "yaml"], '"json" or "yaml"')),
});

export const historyQuery = v.strictObject({
  policy: parameter(
    "The policy to report on. By default, the response has all policies that the caller may see.",
  ),
  key: parameter("Adds the history of this key to the response. It needs `policy`."),
  search: parameter("Adds the keys that contain all these words, as `matches`. Case is ignored."),
  from: parameter(
    "The start of the range, such as 2027-01-31T03:00:00Z. The default is an hour before `to`.",
  ),
  to: parameter(
    "The end of the range: a time in the same form as `from`, or `now`, which is the default.",
  ),
  fine: parameter(
    "Pass `true` for steps of ten seconds. This applies only if the range begins within the last 20 " +
      "minutes.",
  ),
});

/** Parses a time in ISO 8601 that has a zone, and returns milliseconds since 1970. */
export function readTime(field: string, time: string): number {
  if (ISO_TIME.test(time) && toMs(time) >= 0) return toMs(time);
  throw requestError(field, "a time with its zone, such as 2027-01-31T03:00:00Z", time);
}
