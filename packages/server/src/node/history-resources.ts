// The JSON of GET /admin/v1/history, for the service, the commands and the dashboard.
// GET /admin/v1/status reports traffic in the same form. The descriptions are public, in the OpenAPI document.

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
} from "../base/json-schemas.ts";

const shadowDenied = count(
  "The number of requests that only shadow mode allowed. They are also included in `allowed`.",
);

/** The counts of a policy, in one step of the history or in the whole range. */
const policyCounts = {
  allowed: count("The number of allowed requests."),
  denied: count("The number of denied requests."),
  degraded: count(
    "The number of requests that `onStoreFailure` decided. They are also included in `allowed` or " +
      "`denied`.",
  ),
  shadowDenied,
  deniedBy: about(
    v.record(text(), v.number()),
    "The number of denied requests by the name of the limit. Denials that no limit decided are listed by " +
      'their reason, such as "(fail-closed)".',
  ),
  distinctKeys: count("The estimated number of different keys, with a standard error of 9 %."),
};

/** The same for one key. If a cost has several units, such as tokens and images, `units` counts only the first. */
const keyCounts = {
  units: about(
    v.number(),
    "The units that the key took. If a cost has several units, only the first unit of the limits is " +
      "counted.",
  ),
  allowed: count("The number of allowed requests."),
  denied: count("The number of denied requests."),
  shadowDenied,
};

/** A key in the whole range: its counts, and the cause of its denials. */
const keyEntries = {
  key: text(
    "The key. If `history.keys` is `hashed`, a history shows a hash instead, except for the key in the " +
      "query.",
  ),
  ...keyCounts,
  limitName: v.optional(
    text(
      "The limit that denied the most requests, named as in `deniedBy`. It is absent if there was no " +
        "denial.",
    ),
  ),
  isMixed: v.optional(flag("True if some denials had another limit or reason than `limitName`.")),
  cost: optionalOf(
    v.number(),
    "The cost of the last request that this limit denied, in the unit of the limit.",
  ),
  since: v.optional(
    time("In a history, the start of the ten seconds with the key's first denial in the range."),
  ),
};

const lastDenial = v.strictObject({
  at: time("The start of the ten seconds with the key's last denial in the range."),
  limitName: text(),
  cost: about(v.number(), "Its cost, in the unit of that limit."),
});

export const rankedKey = resource(
  "RankedKey",
  { ...keyEntries, count: count("The count by which this list is ranked.") },
  "The counts of a key for the time in which it was among the top keys. They may be too low, but never " +
    "too high.",
);

/** The traffic of a policy in some period. */
export const trafficEntries = {
  policy: text(),
  ...policyCounts,
  mostDenied: listOf(rankedKey, "Up to 20 keys with the most denied requests."),
  mostShadowDenied: listOf(
    rankedKey,
    "The keys with the most requests that only shadow mode allowed.",
  ),
  mostUsed: listOf(rankedKey, "The keys that took the most units."),
};

const policyHistory = resource("PolicyHistory", {
  ...trafficEntries,
  deniedWithoutKey: count(
    "The number of denials whose key was not recorded, including those of shadow mode.",
  ),
  points: listOf(
    resource("HistoryPoint", { at: time("The start of the step"), ...policyCounts }),
    "One point for each step, oldest first. The numbers are counts, not rates.",
  ),
});

const historyEvent = resource("HistoryEvent", {
  at: time(),
  until: v.optional(
    time(
      "The end of an outage. It is absent while the outage lasts. If the outage ended after the range, this " +
        "time may be too early.",
    ),
  ),
  mayBeLonger: v.optional(flag("True if the history lacks the beginning or the end of an outage.")),
  kind: v.picklist(["outage", "loss", "change", "reload", "node"]),
  node: v.optional(text()),
  policy: v.optional(text()),
  text: text("The event in one sentence."),
});

export const history = resource("History", {
  from: time("The start of the first step"),
  to: time("The end of the last step, which may not have come yet"),
  now: time("The time of this answer, by the clock of the node"),
  isUnfinished: flag("True if the last step has not ended, so that its counts still grow"),
  stepMs: count(
    "The length of a step in milliseconds. It is a minute, or more for long or old ranges, or ten seconds " +
      "with `fine`.",
  ),
  firstStartAt: optionalOf(
    time(),
    "The earliest start of a node that ran in the range. It may be before `from`",
  ),
  keptFrom: time("Nothing is kept from before this time"),
  keys: about(
    v.picklist(["plain", "hashed", "off"]),
    "How keys are recorded, as set by `history.keys`.",
  ),
  isOn: flag("False if history is switched off; all lists are then empty"),
  policies: listOf(policyHistory, "The policies with requests in the range"),
  key: optionalOf(
    v.strictObject({
      ...keyEntries,
      lastDenial: v.optional(lastDenial),
      points: listOf(
        v.strictObject({
          at: time(),
          ...keyCounts,
          isUnrecorded: v.optional(
            flag("True if the key may have had requests that the step did not record."),
          ),
        }),
        "One point for each step.",
      ),
    }),
    "The history of the key in the query. It is absent if that key was never among the top keys in the " +
      "range.",
  ),
  matches: v.optional(
    listOf(
      v.strictObject({ policy: text(), ...keyEntries }),
      "Up to 20 keys that match `search`, with the denied ones first.",
    ),
  ),
  matchCount: v.optional(count("The number of all keys that match `search`.")),
  unrecorded: listOf(
    v.strictObject({ from: time(), to: time() }),
    "The periods in which no node was running, or the history of some node was lost. Their points are 0 or too " +
      "low, and their real traffic is unknown.",
  ),
  events: listOf(historyEvent, "The events in the range, oldest first."),
  gaps: listOf(
    text(),
    "Sentences that say which parts of the history are missing, for example because Redis is down.",
  ),
});

export type RankedKey = v.InferOutput<typeof rankedKey>;
export type PolicyHistory = v.InferOutput<typeof policyHistory>;
export type HistoryEvent = v.InferOutput<typeof historyEvent>;
export type History = v.InferOutput<typeof history>;
