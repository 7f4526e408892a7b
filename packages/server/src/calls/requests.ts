// The inputs of the calls. `readJson` checks the names and types of their fields, and the limiter their ranges.

import { MAX_EVERY, MAX_ID_LENGTH, MAX_KEY_LENGTH, MAX_UNITS } from "tidegate/validation";
import * as v from "valibot";
import { about, resource } from "../base/json-schemas.ts";

/** The most requests in one call of `checkAll`, or in one batch of calls. */
export const MAX_BATCH = 1_000;

function units(minimum: number, description: string) {
  const range = { type: "integer", minimum, maximum: MAX_UNITS };
  return about(v.number("a whole number"), { ...range, description });
}

/** A list of at most `maxItems`. */
export function boundedList<Item extends v.GenericSchema>(
  item: Item,
  maxItems: number,
  noun: string,
) {
  return about(v.array(item, `a list of at most ${maxItems} ${noun}`), { maxItems });
}

const policy = v.optional(
  about(
    v.string("a policy's name"),
    "If missing or unknown, the default policy of the service is used, if it has one",
  ),
);
const key = about(v.string("a string"), {
  minLength: 1,
  maxLength: MAX_KEY_LENGTH,
  description: "Key to count for, such as user:42",
});
const cost = v.optional(units(0, "Units of the request; 1 by default"));
const id = about(v.string("a string"), {
  minLength: 1,
  maxLength: MAX_ID_LENGTH,
  description: "Id of the request, reservation or permit. A retry with the same id is charged once",
});
const ttl = about(
  v.string('a duration such as "30s"'),
  "Time to settle the reservation, 1m by default; after that, the estimate stays charged",
);

export const plainRequest = resource("PlainRequest", { policy, key, cost });

export const checkRequest = resource("CheckRequest", {
  policy,
  key,
  cost,
  id: v.optional(id),
});

export const checkAllRequest = resource("CheckAllRequest", {
  requests: boundedList(checkRequest, MAX_BATCH, "requests"),
});

export const checkEveryRequest = resource("CheckEveryRequest", {
  requests: about(boundedList(plainRequest, MAX_EVERY, "requests"), { minItems: 1 }),
  id: v.optional(id),
});

export const reserveRequest = resource("ReserveRequest", {
  ...checkRequest.entries,
  ttl: v.optional(ttl as v.GenericSchema<unknown, string | number>),
});

export const acquireRequest = resource("AcquireRequest", {
  ...checkRequest.entries,
  cost: v.optional(units(1, "Number of permits; 1 by default")),
});

export const heldRequest = resource("HeldRequest", { policy, key, id });

export const settleRequest = resource("SettleRequest", {
  ...heldRequest.entries,
  actual: units(0, "Units actually used"),
});

export type ListRequest = v.InferOutput<typeof checkEveryRequest>;
export type SettleRequest = v.InferOutput<typeof settleRequest>;
