// The JSON by which the admin API reports the usage of many keys. The descriptions are public.

import * as v from "valibot";
import {
  about,
  count,
  integer,
  listOf,
  optionalOf,
  resource,
  text,
  time,
} from "../../base/json-schemas.ts";

const usageRow = resource("UsageRow", {
  key: text("The key as it is in the request."),
  plan: v.optional(
    text("The plan that the key has now, or that had the largest limit in a closed period."),
  ),
  unlimited: optionalOf(
    v.literal(true),
    "True if an override makes the key unlimited. Nothing is counted then, so the row has no numbers.",
  ),
  name: v.optional(text("The name of the limit.")),
  unit: v.optional(text()),
  used: v.optional(
    integer(
      "The spent units. Those of open reservations count only in a closed period, which refunds for earlier " +
        "periods can make negative.",
    ),
  ),
  limit: v.optional(count("The limit, including grants.")),
  granted: v.optional(count("The part of the limit that comes from grants.")),
  periodStart: v.optional(time("It is present for a fixed or calendar window.")),
  periodEnd: v.optional(time()),
  closedBy: optionalOf(
    v.picklist(["reset", "move", "change"]),
    "Why a period closed before the end of its window: the key was reset, its billing day was moved, or it " +
      "got other limits.",
  ),
  unknown: v.optional(
    text(
      "The fields of a closed period that are unknown, with spaces between them, as for a total that " +
        "Tidegate 0.2 has kept.",
    ),
  ),
});

const possibleLoss = resource("PossibleLoss", {
  kind: about(
    v.picklist(["process", "dropped", "before"]),
    "A process that has ended without a goodbye or is cut off, units that a node has dropped, or the time before the " +
      "store kept periods.",
  ),
  detail: text("The same as a sentence."),
  node: v.optional(text()),
  from: v.optional(time("For a process: the last sign of it.")),
  to: v.optional(time()),
  units: v.optional(count("How many were dropped.")),
});

export const usageReport = resource("UsageReport", {
  rows: listOf(
    usageRow,
    "A row for each limit or closed period of each key, in the order of the keys.",
  ),
  from: v.optional(time("The rows have the periods that ended after this time.")),
  to: v.optional(time("The rows have the periods that ended by this time.")),
  omitted: v.optional(
    listOf(
      text(),
      "The limits that have no rows, because their periods are not kept back to `from`.",
    ),
  ),
  losses: v.optional(
    listOf(
      possibleLoss,
      "Why units may be missing from the range, or from the periods in the rows.",
    ),
  ),
  finalInMs: v.optional(
    count("The time until the range is final. Until then, only a request without keys succeeds."),
  ),
});

export const keyList = resource("KeyList", {
  keys: listOf(text(), "The keys that the policy has in its store, in no particular order."),
});

export type UsageRow = v.InferOutput<typeof usageRow>;
export type PossibleLoss = v.InferOutput<typeof possibleLoss>;
export type UsageReport = v.InferOutput<typeof usageReport>;
export type KeyList = v.InferOutput<typeof keyList>;
