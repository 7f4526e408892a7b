// The JSON by which the admin API explains a key: the decision that a request would get now, and the past denials.
// Each schema yields a type and a part of the OpenAPI document, so its descriptions are public.

import * as v from "valibot";
import {
  about,
  count,
  flag,
  listOf,
  optionalOf,
  resource,
  text,
  time,
} from "../../base/json-schemas.ts";
import { cost } from "../../calls/requests.ts";
import { decisionEntries, limitStatus } from "../../calls/results.ts";
import { change, code, limitData, overrideEntry } from "../resources.ts";

const { allowed, limitName, remaining, retryAfterMs, source } = decisionEntries;

const outlook = resource(
  "Outlook",
  {
    allowed,
    limitName,
    retryAfterMs,
    limits: listOf(
      resource("LimitState", {
        ...limitStatus.entries,
        summary: text(),
        windowMs: optionalOf(
          v.number(),
          "The time in which all units come back. Absent for permits, and for all but the first unit",
        ),
      }),
      "Empty if the key is blocked or unlimited by an override, or if the counts are unknown",
    ),
  },
  "The decision that a request would get now",
);

const denial = resource(
  "Denial",
  {
    at: time(),
    node: text(),
    revision: count(),
    limitName,
    limit: decisionEntries.limit,
    remaining,
    retryAfterMs,
    source,
  },
  "The denial that an id stands for",
);

const recentDenials = resource(
  "RecentDenials",
  {
    denied: count("Denied requests"),
    allowed: count("Allowed requests"),
    limitName: text("The limit that denied most"),
    cost: about(v.number(), "The cost of the last request that this limit denied, in its unit"),
    since: time("The first denial in the range"),
    summary: text("These facts in words, without the time"),
    remedy: v.optional(text("Advice, if a higher limit would not have allowed the requests")),
  },
  "The denials of the key in the range, or around the denial of an id. Absent without any",
);

export const explanation = resource("Explanation", {
  policy: text(),
  key: text(),
  cost,
  plan: v.optional(text("The plan of these limits")),
  recent: v.optional(recentDenials),
  historyNote: v.optional(text("Denials that `recent` lacks: of shadow mode, or without a key")),
  gaps: v.optional(listOf(text(), "Sentences about missing parts of the history of `recent`")),
  summary: text("The decision that a request would get now, in one sentence"),
  code,
  // The fields of the outlook. Those of the decision are optional here.
  ...v.partial(v.object(outlook.entries), ["limitName", "retryAfterMs"]).entries,
  allowed: v.optional(
    flag("Absent, like the rest of the decision, if only an application can tell. See `summary`"),
  ),
  allowedAt: v.optional(v.nullable(time("When the request is allowed; null if no wait helps"))),
  onlyHeld: v.optional(flag("The missing units are only held, so allowedAt is a hint")),
  definitions: listOf(
    limitData,
    "The limits of this key, as a start for an override. Each has its id as its name",
  ),
  baseLimits: listOf(limitData, "The same without the limits of its override"),
  blocked: v.optional(flag("True if the key is blocked, also if a limit has a longer wait")),
  estimated: v.optional(
    flag("True if the numbers are estimates, because nodes allow the key units on credit"),
  ),
  isUnused: v.optional(flag("True if the key has no counts")),
  override: v.optional(overrideEntry),
  grants: v.optional(listOf(change, "The grants that have not ended. Absent without any")),
  revision: count(),
  fileHash: text(),
  node: text(),
  source: v.optional(source),
  freshness: text("The origin and age of the numbers, in one sentence"),
  denial: v.optional(denial),
});

export type RecentDenials = v.InferOutput<typeof recentDenials>;
export type Outlook = v.InferOutput<typeof outlook>;
export type Denial = v.InferOutput<typeof denial>;
export type Explanation = v.InferOutput<typeof explanation>;
