// The JSON by which the admin API reports the usage of many keys. The descriptions are public.

import * as v from "valibot";
import { count, listOf, optionalOf, resource, text, time } from "../../base/json-schemas.ts";

const usageRow = resource("UsageRow", {
  key: text("The key as it is in the request."),
  plan: v.optional(text("The plan that the key has now.")),
  unlimited: optionalOf(
    v.literal(true),
    "True if an override makes the key unlimited. Nothing is counted then, so the row has no numbers.",
  ),
  unknown: v.optional(
    text("Why the key's total of the previous period is unknown. The row then has no numbers."),
  ),
  name: v.optional(text("The name of the limit.")),
  unit: v.optional(text()),
  used: v.optional(count("The spent units, without those that open reservations hold.")),
  limit: v.optional(
    count(
      "The limit, including grants. It is absent for the previous period, of which only the total is kept.",
    ),
  ),
  granted: v.optional(
    count("The part of the limit that comes from grants. It is absent for the previous period."),
  ),
  periodStart: v.optional(time("It is present for a fixed or calendar window.")),
  periodEnd: v.optional(time()),
});

export const usageReport = resource("UsageReport", {
  rows: listOf(usageRow, "A row for each limit of each key, in the order of the keys."),
});

export const keyList = resource("KeyList", {
  keys: listOf(
    text(),
    "The keys that have a plan or another override now, in no particular order.",
  ),
  patterns: count("The number of patterns and IP ranges with an override. They are not in `keys`."),
});

export type UsageRow = v.InferOutput<typeof usageRow>;
export type UsageReport = v.InferOutput<typeof usageReport>;
export type KeyList = v.InferOutput<typeof keyList>;
