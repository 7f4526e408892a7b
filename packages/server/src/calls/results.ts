// The results of the calls, as JSON.

import type { Decision, LimitStatus, Source } from "tidegate";
import * as v from "valibot";
import { about, count, flag, listOf, resource, text } from "../base/json-schemas.ts";
import { problemDetails } from "../base/problem.ts";

type EntriesOf<T> = { readonly [Name in keyof T]-?: v.GenericSchema<unknown, T[Name]> };

/** A number for each source of decisions, for counters. */
export const SOURCE_INDEX: Readonly<Record<Source, number>> = {
  local: 0,
  store: 1,
  cache: 2,
  "fail-open": 3,
  "fail-closed": 4,
  fallback: 5,
  lease: 6,
  overload: 7,
};
export const SOURCES = Object.keys(SOURCE_INDEX) as Source[];

export const decisionEntries = {
  allowed: flag(),
  policy: text(),
  key: text(),
  limitName: text(
    "The limit that decided: the one with the longest wait or, if all allowed the request, with the least remaining",
  ),
  limit: count("Capacity or count of the limit, in units"),
  remaining: count("Units that can still be taken now"),
  retryAfterMs: v.nullable(
    count(
      "Milliseconds until the same request is allowed, if no other request comes first. 0 if it was allowed; " +
        "null if no wait helps, because the cost is above the limit",
    ),
  ),
  resetAfterMs: count("Milliseconds until the limit is unused again"),
  delayMs: count("Milliseconds that an allowed request must wait; 0 except with leaky buckets"),
  soft: flag("Whether the request was allowed above a soft limit"),
  nearLimit: flag("Whether a limit is now used up to the nearLimit of the policy or more"),
  shadow: flag("Whether only the shadow mode of the policy allowed the request. It took nothing"),
  source: about(
    v.picklist(SOURCES),
    "The origin of the decision. " +
      "local: memory of this node. store: the shared store. cache: an earlier denial of the store that still holds. " +
      "lease: units that the store leased to this node. If the store did not answer in time: fail-open (allowed and " +
      "not counted), fail-closed (denied) or fallback (this node's share of the limits). overload: denied, because " +
      "more calls arrived than the store can answer in time. Later versions may add values",
  ),
} satisfies EntriesOf<Omit<Decision, "limits">>;

const { limit, remaining, resetAfterMs } = decisionEntries;

export const limitStatus = resource("LimitStatus", {
  name: text(),
  limit,
  remaining,
  resetAfterMs,
} satisfies EntriesOf<LimitStatus>);

const problem = v.optional(
  resource(
    "DenialProblem",
    {
      ...v.omit(problemDetails, ["field"]).entries,
      instance: text("The id of this denial, for `tidegate explain` and the dashboard"),
      "violated-policies": v.optional(listOf(text())),
    },
    "Only in denials of check, check-every, reserve and acquire: problem details (RFC 9457) to pass on to the denied " +
      "client. They do not show the key.",
  ),
);

export const decision = resource(
  "Decision",
  { ...decisionEntries, problem },
  "All numbers come from one limit, read at one instant of one clock.",
);

export const decisions = resource("CheckAllResponse", { decisions: listOf(decision) });

export const status = resource("Status", {
  ...decisionEntries,
  limits: listOf(
    limitStatus,
    "Every limit of the policy. Only the one in limitName if an override blocks the key or makes it unlimited, or if " +
      "the store did not answer",
  ),
});

export const hold = resource(
  "Hold",
  {
    ...decision.entries,
    id: v.optional(text()),
    cost: v.optional(count("Units taken as the estimate, or number of permits")),
    ttlMs: v.optional(count("Milliseconds until it expires, unless it is settled or extended")),
  },
  "A decision and, if allowed, the reservation or the permit",
);

export const settlement = resource("Settlement", {
  ...decisionEntries,
  settled: flag(
    "False if the reservation does not exist, has expired or took nothing. An expired estimate stays charged",
  ),
});

const wasHeld = flag("False if the permit was no longer held");

export const released = resource("Released", { released: wasHeld });

export const extended = resource("Extended", { extended: wasHeld });
