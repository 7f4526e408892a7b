// The schemas of the results of the calls, as JSON. The OpenAPI document is generated from them, so their descriptions
// are written for the users of the API.

import type { ClosedPeriod, Crossing, Decision, KeyUsage, LimitStatus, LimitUsage } from "tidegate";
import { SOURCES } from "tidegate/internal/options";
import * as v from "valibot";
import { about, count, flag, integer, listOf, resource, text } from "../base/json-schemas.ts";
import { problemDetails } from "../base/problem.ts";
import { ttlMs } from "./request-fields.ts";
import { requestList } from "./requests.ts";

/** With `satisfies`, the compiler notices if a field is added to the library's type but not to its schema. */
type EntriesOf<T> = { readonly [Name in keyof Required<T>]: v.GenericSchema<unknown, T[Name]> };

/** The fields that the results of check, peek, reserve and settle have in common. */
export const decisionEntries = {
  allowed: flag(),
  policy: text(),
  key: text(),
  limitName: text(
    "The name of the limit that decided. In a denial, it is the limit with the longest wait; otherwise it " +
      "is the one with the least remaining.",
  ),
  limit: count("The capacity or count of the limit, in units."),
  remaining: count("The units that can still be taken now."),
  retryAfterMs: v.nullable(
    count(
      "The milliseconds until the same request is allowed, if no other request comes first. It is 0 if the " +
        "request was allowed, and null if no wait helps: the cost is above the limit, or the key is blocked for good.",
    ),
  ),
  onlyHeld: v.optional(
    about(
      v.literal(true),
      "True if the request was denied only because concurrency permits are in use, or because open " +
        "reservations hold units. These may return at any moment, so `retryAfterMs` is only a hint.",
    ),
  ),
  resetAfterMs: count("The milliseconds until the whole limit is available again."),
  nextUnitAfterMs: v.optional(
    count(
      "The milliseconds until the next unit is available. It is present only if an allowed request has used " +
        "up a sliding window or a sliding log.",
    ),
  ),
  delayMs: count(
    "The milliseconds that an allowed request must wait before it proceeds. It is 0 except under a leaky " +
      "bucket.",
  ),
  soft: flag("Whether the request was allowed although it exceeds a soft limit."),
  nearLimit: flag("Whether the use of a limit has reached the `nearLimit` of the policy."),
  shadow: flag(
    "Whether the request was allowed only because the policy is in shadow mode. Such a request takes no " +
      "units.",
  ),
  source: about(
    v.picklist(SOURCES),
    "Where the decision was made. `local`: in the memory of this node. `store`: in the shared store. " +
      "`cache`: by an earlier denial of the store that still holds. `credit`: in the memory of this node, " +
      "which charges the store afterwards. If the store did not answer in time, it is `fail-open` (allowed " +
      "and not counted), `fail-closed` (denied) or `fallback` (counted in this node's memory). `overload`: " +
      "denied because more calls arrived than the store can answer in time. Later versions may add values.",
  ),
} satisfies EntriesOf<Omit<Decision, "limits" | "parts" | "crossed">>;

const { limit, remaining, resetAfterMs } = decisionEntries;

export const limitStatus = resource("LimitStatus", {
  name: text(),
  unit: v.optional(text()),
  limit,
  remaining,
  resetAfterMs,
} satisfies EntriesOf<LimitStatus>);

const problem = v.optional(
  resource(
    "DenialProblem",
    {
      ...v.omit(problemDetails, ["field"]).entries,
      instance: text(
        "The id of this denial. You can look it up with `tidegate explain` or in the dashboard.",
      ),
      "violated-policies": v.optional(listOf(text())),
    },
    "Problem details (RFC 9457) that you can pass on to the denied client; they do not show the key. They " +
      "are present only in denials of check and reserve.",
  ),
);

const parts = v.optional(
  listOf(
    v.nullable(resource("PartDecision", decisionEntries)),
    "For a list of requests, the decision of each request, in the same order. If one is denied, the " +
      "decisions of the others may be null.",
  ),
);

const crossed = v.optional(
  listOf(
    resource("Crossing", {
      policy: text(),
      key: text(),
      limitName: text(),
      threshold: about(
        v.number(),
        "The fraction of the limit that was reached, such as 0.8 for 80%.",
      ),
      limit,
      used: count("The units that are spent after this call. They may exceed the limit."),
      periodStart: text(
        "The start of the period, in ISO 8601 and UTC. A sliding window or log uses the periods of a fixed " +
          "window of the same length.",
      ),
      periodEnd: text(),
    } satisfies EntriesOf<Crossing>),
    "The `thresholds` that this call has reached, for any of its keys. They are not reported again when a " +
      "call is repeated with the same `id`.",
  ),
);

export const decision = resource(
  "Decision",
  { ...decisionEntries, crossed, parts, problem },
  "Says whether a request is allowed. All its numbers describe the same limit at the same instant.",
);

/** The result of `checkEach`. */
export const decisions = resource("CheckEachResponse", { decisions: listOf(decision) });

/** The result of `peek`. */
export const status = resource("Status", {
  ...decisionEntries,
  limits: listOf(
    limitStatus,
    "The state of every limit of the policy. If an override blocks the key or makes it unlimited, the " +
      "list has only the limit in `limitName`. It is empty if the store did not answer.",
  ),
  plan: v.optional(text("The plan from which the limits come.")),
  override: v.optional(
    text(
      "The key or pattern of the override that applies. It is shown only to callers with the permission " +
        "`read`.",
    ),
  ),
  estimated: v.optional(
    about(
      v.literal(true),
      "True if the numbers are estimates. Nodes allow this key units on credit (`maxOvershoot`), and the " +
        "store may not have counted all of them yet.",
    ),
  ),
});

const limitUsage = resource("LimitUsage", {
  name: text(),
  unit: v.optional(text()),
  limit,
  granted: v.optional(count("The part of the limit that comes from grants.")),
  used: count(
    "The units that checks and settlements have spent. In a window, they may exceed the limit.",
  ),
  held: count(
    "The units that open reservations hold, or the concurrency permits in use. They may become available " +
      "again.",
  ),
  remaining,
  availableAt: v.optional(
    text(
      "The time at which one unit is available again, in ISO 8601 and UTC. It is present only if `used` has " +
        "reached the limit.",
    ),
  ),
  resetAt: v.optional(
    text(
      "The time at which the whole limit is available again. It is present only if `used` is above 0.",
    ),
  ),
  periodStart: v.optional(
    text("For a fixed or calendar window, the start of the current period, in ISO 8601 and UTC."),
  ),
  periodEnd: v.optional(text()),
  previous: v.optional(
    count("The total of the previous period. It is present only if the limit has `keepPrevious`."),
  ),
} satisfies EntriesOf<LimitUsage>);

export const closedPeriod = resource("ClosedPeriod", {
  name: text("The name of the limit."),
  unit: v.optional(text()),
  plan: v.optional(text("The plan that had the largest limit in the period.")),
  limit: v.optional(
    count(
      "The largest limit of the period, including grants. It is absent if the plan, the limit and the " +
        "grants are unknown, as for a total that Tidegate 0.2 has kept.",
    ),
  ),
  granted: v.optional(count("The part of the limit that came from grants.")),
  used: integer(
    "The units that are billed in the period. Refunds for earlier periods can make them negative.",
  ),
  periodStart: v.optional(text("In ISO 8601 and UTC. It is absent if it is unknown.")),
  periodEnd: text(),
  closedBy: v.optional(
    about(
      v.picklist(["reset", "move", "change"]),
      "Why the period closed before the end of its window: the key was reset, its billing day was moved, or " +
        "it got other limits.",
    ),
  ),
} satisfies EntriesOf<ClosedPeriod>);

const keyUsage = resource("KeyUsage", {
  policy: text(),
  key: text(),
  plan: v.optional(text("The plan from which the limits come.")),
  limits: listOf(
    limitUsage,
    "The usage of each limit. The list is empty if an override makes the key unlimited.",
  ),
  closedPeriods: v.optional(
    listOf(closedPeriod, "The past periods of its calendar windows, in the order of their ends."),
  ),
  blocked: flag("Whether a block or an override denies the key, however many units it has left."),
  blockedUntil: v.optional(
    text(
      "The time at which the block ends, in ISO 8601 and UTC. It is absent if the block has no end.",
    ),
  ),
  source: about(
    v.picklist(["store", "local", "gossip"]),
    "Where the counts come from. `store`: the shared counts of all nodes. `local`: the counts of this " +
      "node alone. `gossip`: this node's view of the counts of all nodes.",
  ),
} satisfies Record<keyof KeyUsage, unknown>);

export const usages = resource("UsageResponse", {
  usages: listOf(keyUsage, "The usage for each request, in the same order."),
});

const room = resource("Room", {
  jobs: count("How many more requests with the same cost the limits would allow now, up to 256."),
  gapUs: count(
    "The microseconds that a leaky bucket keeps between two such requests. It is 0 under other limits.",
  ),
});

/**
 * The fields that only a client's queue reads. It sends a `waiter` with a request, and retries it after each denial.
 * These fields tell it when to retry, and how many of its other jobs may follow.
 */
const queueEntries = {
  restMs: v.optional(
    count(
      "The minimum pause before the next call, in milliseconds. It is present only if a `waiter` is behind " +
        "an older one.",
    ),
  ),
  stepUnits: v.optional(
    count(
      "For a denied `waiter`, the rate at which the requests behind it can pass: at most this many units " +
        "every `stepUs`.",
    ),
  ),
  stepUs: v.optional(
    count(
      "The interval for `stepUnits`, in microseconds. It is absent if the limit has no known rate.",
    ),
  ),
  room: v.optional(
    listOf(
      room,
      "For an allowed `waiter`, the room that is left for further calls, with one item for each request.",
    ),
  ),
  provisional: v.optional(
    flag(
      "True if the call had `awaitsPermit`, and was denied only for lack of permits. Such a denial is not " +
        "counted, and does not start `blockFor`.",
    ),
  ),
};

export const reservation = resource(
  "Reservation",
  {
    ...decision.entries,
    id: text(),
    requests: requestList,
    ...queueEntries,
    ttlMs,
    permitTtlMs: count(
      "The milliseconds until the first concurrency permit of the reservation expires, unless it is " +
        "extended. It is 0 if the reservation holds no permit. If it is above 0, always settle the " +
        "reservation.",
    ),
  },
  "A decision that you can send back to /v1/settle and /v1/extend.",
);

export const settlement = resource("Settlement", {
  ...decisionEntries,
  crossed,
  parts,
  settled: flag(
    "False if the reservation does not exist, has expired or took nothing. The estimate of an expired " +
      "reservation stays charged.",
  ),
  pending: flag(
    "True if the store did not answer. The service then retries the settlement until the reservation's " +
      "`ttl` ends.",
  ),
});

export const extended = resource("Extended", {
  extended: flag("False if the reservation was no longer open, and so could not be extended."),
});

export const done = resource("Done", {});
