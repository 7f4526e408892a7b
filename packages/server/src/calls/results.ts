// The schemas of the results of the calls, as JSON. The OpenAPI document is generated from them, so their descriptions
// are written for the users of the API.

import type { Crossing, Decision, KeyUsage, LimitStatus, LimitUsage } from "tidegate";
import { SOURCES } from "tidegate/internal/options";
import * as v from "valibot";
import { about, count, flag, listOf, resource, text } from "../base/json-schemas.ts";
import { problemDetails } from "../base/problem.ts";
import { requests, ttlMs } from "./requests.ts";

/** With `satisfies`, the compiler notices if a field is added to the library's type but not to its schema. */
type EntriesOf<T> = { readonly [Name in keyof Required<T>]: v.GenericSchema<unknown, T[Name]> };

/** The fields that the results of check, peek, reserve and settle have in common. */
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
  onlyHeld: v.optional(
    about(
      v.literal(true),
      "Only in a denial: the request lacks permits, or units that reservations hold. retryAfterMs is " +
        "then a short hint",
    ),
  ),
  resetAfterMs: count("Milliseconds until the limit is unused again"),
  nextUnitAfterMs: v.optional(
    count(
      "Only if an allowed request leaves nothing of a sliding window or log: milliseconds until its next unit",
    ),
  ),
  delayMs: count("Milliseconds that an allowed request must wait; 0 except with leaky buckets"),
  soft: flag("Whether the request was allowed above a soft limit"),
  nearLimit: flag("Whether a limit is now used up to the nearLimit of the policy or more"),
  shadow: flag("Whether only the shadow mode of the policy allowed the request. It took nothing"),
  source: about(
    v.picklist(SOURCES),
    "The origin of the decision. " +
      "local: memory of this node. store: the shared store. cache: an earlier denial of the store that still holds. " +
      "credit: memory of this node, which pays the store afterwards. " +
      "If the store did not answer in time: fail-open (allowed and " +
      "not counted), fail-closed (denied) or fallback (counted in this node's memory). overload: denied, because " +
      "more calls arrived than the store can answer in time. Later versions may add values",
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
      instance: text("The id of this denial, for `tidegate explain` and the dashboard"),
      "violated-policies": v.optional(listOf(text())),
    },
    "Only in denials of check and reserve: problem details (RFC 9457) to pass on to the denied " +
      "client. They do not show the key.",
  ),
);

const parts = v.optional(
  listOf(
    v.nullable(resource("PartDecision", decisionEntries)),
    "Only for a list: the own decision of each request, in their order. After a denial, the others may be null",
  ),
);

const crossed = v.optional(
  listOf(
    resource("Crossing", {
      policy: text(),
      key: text(),
      limitName: text(),
      threshold: about(v.number(), "The share that was reached: 0.8 for 80%"),
      limit,
      used: count("Spent units afterwards. They may exceed the limit"),
      periodStart: text(
        "In ISO 8601 and UTC. A sliding window or a log has the periods of a fixed window of its length",
      ),
      periodEnd: text(),
    } satisfies EntriesOf<Crossing>),
    "The `thresholds` that this call has reached, in any of its keys. Absent from the repeated answer to an `id`",
  ),
);

export const decision = resource(
  "Decision",
  { ...decisionEntries, crossed, parts, problem },
  "All numbers come from one limit, read at one instant of one clock.",
);

/** The result of `checkEach`. */
export const decisions = resource("CheckEachResponse", { decisions: listOf(decision) });

/** The result of `peek`. */
export const status = resource("Status", {
  ...decisionEntries,
  limits: listOf(
    limitStatus,
    "Every limit of the policy. Only the one in limitName if an override blocks the key or makes it unlimited. Empty " +
      "if the store did not answer",
  ),
  plan: v.optional(text("The plan of these limits")),
  override: v.optional(
    text("Only with the permission `read`: the key or pattern of the override that applies"),
  ),
  estimated: v.optional(
    about(
      v.literal(true),
      "The numbers are estimates: nodes allow this key units on credit (maxOvershoot), and the count lacks some",
    ),
  ),
});

const limitUsage = resource("LimitUsage", {
  name: text(),
  unit: v.optional(text()),
  limit,
  granted: v.optional(count("The part of the limit that comes from grants")),
  used: count(
    "Units that checks and settlements have spent. In a window, they may exceed the limit",
  ),
  held: count("Units of open reservations, and permits. They may come back"),
  remaining,
  availableAt: v.optional(
    text(
      "Only if used has reached the limit: when it has room for one unit again, in ISO 8601 and UTC",
    ),
  ),
  resetAt: v.optional(text("Only if used is above 0: when the whole limit is available again")),
  periodStart: v.optional(
    text("Only for a fixed or calendar window: its start, in ISO 8601 and UTC"),
  ),
  periodEnd: v.optional(text()),
  previous: v.optional(count("Only with keepPrevious: the total of the period before")),
} satisfies EntriesOf<LimitUsage>);

const keyUsage = resource("KeyUsage", {
  policy: text(),
  key: text(),
  plan: v.optional(text("The plan of these limits")),
  limits: listOf(limitUsage, "Empty if an override makes the key unlimited"),
  blocked: flag("Whether a block or an override denies the key, whatever it has left"),
  blockedUntil: v.optional(
    text("When the key is no longer blocked, in ISO 8601 and UTC. Absent if that is never"),
  ),
  source: about(
    v.picklist(["store", "local", "gossip"]),
    "store: the counts of all nodes. local: those of this node. gossip: this node's view of all",
  ),
} satisfies Record<keyof KeyUsage, unknown>);

export const usages = resource("UsageResponse", {
  usages: listOf(keyUsage, "One for each request, in their order"),
});

const room = resource("Room", {
  jobs: count("How many more requests with the same cost fit, up to 256"),
  gapUs: count("Microseconds that a leaky bucket keeps between two of them; 0 under other limits"),
});

/**
 * The fields that only a client's queue reads. It sends a `waiter` with a request, and retries it after each denial.
 * These fields tell it when to retry, and how many of its other jobs may follow.
 */
const queueEntries = {
  restMs: v.optional(
    count("Only for a `waiter` behind an older one: the least pause before its next call"),
  ),
  stepUnits: v.optional(
    count("Only for a denied `waiter`: after it, at most this many units pass every `stepUs`"),
  ),
  stepUs: v.optional(count("In microseconds. Absent if the limit has no known rate")),
  room: v.optional(
    listOf(room, "Only for an allowed `waiter`: the room for further jobs, for each request"),
  ),
  provisional: v.optional(
    flag("Only with `awaitsPermit`: this denial is not reported, and starts no `blockFor`"),
  ),
};

export const reservation = resource(
  "Reservation",
  {
    ...decision.entries,
    id: text(),
    requests,
    ...queueEntries,
    ttlMs,
    permitTtlMs: count(
      "Milliseconds until its first permit expires unless it is extended; 0 if it holds none. " +
        "Above 0, always settle the reservation",
    ),
  },
  "A decision that can be sent back to /v1/settle and /v1/extend",
);

export const settlement = resource("Settlement", {
  ...decisionEntries,
  crossed,
  parts,
  settled: flag(
    "False if the reservation does not exist, has expired or took nothing. An expired estimate stays charged",
  ),
  pending: flag(
    "Whether the store did not answer. The service then sends the settlement again, until the ttl ends",
  ),
});

export const extended = resource("Extended", {
  extended: flag("False if the reservation was no longer held"),
});

export const done = resource("Done", {});
