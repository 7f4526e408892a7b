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

const shadowDenied = count("Over the limit in shadow mode; they also count as allowed");

/** The counts of a policy, in one step of the history or in the whole range. */
const policyCounts = {
  allowed: count("Allowed requests"),
  denied: count("Denied requests"),
  degraded: count("Answered by onStoreFailure; they also count as allowed or denied"),
  shadowDenied,
  deniedBy: about(
    v.record(text(), v.number()),
    'Denied requests by the name of the limit. Without a limit, the reason: "(fail-closed)"',
  ),
  distinctKeys: count("An estimate, with a standard error of 9 %"),
};

/** The same for one key. If a cost has several units, such as tokens and images, `units` counts only the first. */
const keyCounts = {
  units: about(
    v.number(),
    "Units that the key took. Of a cost by unit, the first unit of the limits",
  ),
  allowed: count("Allowed requests"),
  denied: count("Denied requests"),
  shadowDenied,
};

/** A key in the whole range: its counts, and the cause of its denials. */
const keyEntries = {
  key: text("In a history with history.keys: hashed, a hash, except for the key of the request"),
  ...keyCounts,
  limitName: v.optional(text("The limit that denied most, as in deniedBy. Absent if none did")),
  isMixed: v.optional(flag("True if some denials had another limit or reason")),
  cost: optionalOf(v.number(), "The cost of the last request that this limit denied, in its unit"),
  since: v.optional(time("Only in a history: the first denial in the range")),
};

export const rankedKey = resource(
  "RankedKey",
  { ...keyEntries, count: count("The count by which this list is ranked") },
  "A key, while it was among the top ones. Its counts may be too low, never too high",
);

/** The traffic of a policy in some period. */
export const trafficEntries = {
  policy: text(),
  ...policyCounts,
  mostDenied: listOf(rankedKey, "Up to 20 keys, by denied requests"),
  mostShadowDenied: listOf(rankedKey, "By requests that only shadow mode allowed"),
  mostUsed: listOf(rankedKey, "By units taken"),
};

const policyHistory = resource("PolicyHistory", {
  ...trafficEntries,
  deniedWithoutKey: count("Denials, also those of shadow mode, whose keys were not kept"),
  points: listOf(
    resource("HistoryPoint", { at: time("The start of the step"), ...policyCounts }),
    "One for each step, oldest first. These are counts, not rates",
  ),
});

const historyEvent = resource("HistoryEvent", {
  at: time(),
  until: v.optional(
    time(
      "The end of an outage; absent while it lasts. If the end is after the range, this may be too early",
    ),
  ),
  kind: v.picklist(["outage", "loss", "change", "reload", "node"]),
  node: v.optional(text()),
  policy: v.optional(text()),
  text: text("One sentence"),
});

export const history = resource("History", {
  from: time("The start of the first step"),
  to: time("The end of the last step, which may not have come yet"),
  now: time("The time of this answer, by the clock of the node"),
  isUnfinished: flag("True if the last step has not ended, so that its counts still grow"),
  stepMs: count(
    "The length of a step: a minute, more for long and for old ranges, or ten seconds with `fine`",
  ),
  firstStartAt: optionalOf(
    time(),
    "The earliest start of a node that ran in the range. It may be before `from`",
  ),
  keptFrom: time("Nothing is kept from before this time"),
  keys: about(v.picklist(["plain", "hashed", "off"]), "The setting history.keys"),
  isOn: flag("False if history is switched off; all lists are then empty"),
  policies: listOf(policyHistory, "The policies with requests in the range"),
  key: optionalOf(
    v.strictObject({
      ...keyEntries,
      points: listOf(v.strictObject({ at: time(), ...keyCounts }), "One for each step"),
    }),
    "The key of the request. Absent if it was never among the top ones in the range",
  ),
  matches: v.optional(
    listOf(
      v.strictObject({ policy: text(), ...keyEntries }),
      "Up to 20 keys for `search`, denied ones first",
    ),
  ),
  events: listOf(historyEvent, "Oldest first"),
  gaps: listOf(text(), "Sentences about missing parts, for example while Redis is down"),
});

export type RankedKey = v.InferOutput<typeof rankedKey>;
export type PolicyHistory = v.InferOutput<typeof policyHistory>;
export type HistoryEvent = v.InferOutput<typeof historyEvent>;
export type History = v.InferOutput<typeof history>;
