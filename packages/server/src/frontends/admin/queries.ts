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
  after: parameter("The `next` of the page before"),
  limit: optionalOf(v.custom<number>(isPageSize, `a whole number from 1 to ${MAX_PAGE_SIZE}`), {
    type: "integer",
    minimum: 1,
    maximum: MAX_PAGE_SIZE,
    description: `Size of the page; default ${DEFAULT_PAGE_SIZE}`,
  }),
};

export const changesQuery = v.strictObject({
  search: parameter("A part of the policy, key, author, reason or summary, in any case"),
  from: parameter("Only changes since a time such as 2027-01-31T03:00:00Z"),
  to: parameter("Only changes before this time"),
  ...pageEntries,
});

export const overridesQuery = v.strictObject({
  search: parameter('A part of the key or of the plan, in any case; or "blocked", or "unlimited"'),
  key: parameter("Only the override with this key or pattern"),
  ...pageEntries,
  format: optionalOf(
    v.picklist(["json", "csv"], '"json" or "csv"'),
    "csv: the `overridesFile` of the export, without pages",
  ),
});

/** Asks for the state of a key. With a range of time, the response also has the key's traffic in it, as `recent`. */
export const keyQuery = v.strictObject({
  ...requestQuery.entries,
  from: parameter("Adds `recent`, from a time such as 2027-01-31T03:00:00Z"),
  to: parameter("The end of that range; without `from`, it has 15 minutes"),
});

/** Like keyQuery, but it may name a denial instead of a key. A denied client gets that id in the field `instance`. */
export const explainQuery = v.strictObject({
  ...v.partial(keyQuery).entries,
  id: parameter("The `instance` of a denial, instead of the other parameters"),
});

export const policiesQuery = v.strictObject({
  format: v.optional(v.picklist(["json", "yaml"], '"json" or "yaml"')),
});

export const historyQuery = v.strictObject({
  policy: parameter("Default: all policies that the caller may see"),
  key: parameter("Adds the history of this key. Needs `policy`"),
  search: parameter("Adds the keys that contain all these words, in any case"),
  from: parameter("A time such as 2027-01-31T03:00:00Z. Default: an hour before `to`"),
  to: parameter("Such a time, or `now`, the default"),
  fine: parameter(
    "`true` for steps of ten seconds, if the range begins within the last 20 minutes",
  ),
});

/** Parses a time in ISO 8601 that has a zone, and returns milliseconds since 1970. */
export function readTime(field: string, time: string): number {
  if (ISO_TIME.test(time) && toMs(time) >= 0) return toMs(time);
  throw requestError(field, "a time with its zone, such as 2027-01-31T03:00:00Z", time);
}
