// The schemas of the inputs of the calls. They validate the names and types of fields, and leave their ranges to the
// limiter, except for `ttlMs`. `about` and `resource` add keywords for the OpenAPI document, which are not enforced.

import type { CheckRequest, Cost, Limit } from "tidegate";
import {
  MAX_ID_LENGTH,
  MAX_KEY_LENGTH,
  MAX_LIMITS,
  MAX_LIST_REQUESTS,
  MAX_RECORD_MS,
  MAX_UNITS,
} from "tidegate/internal/options";
import * as v from "valibot";
import { about, flag, optionalOf, resource } from "../base/json-schemas.ts";

/** The most requests in one call of `checkEach`, or in one batch of calls. */
export const MAX_BATCH = 1_000;
/**
 * The maximum size of a call that has limits, a batch or a reservation. It has room for the longest key with escapes.
 */
export const MAX_CALL_BYTES = 524_288;
/** The most fields of an object whose names are free: a cost such as { tokens: 5, images: 1 }, or a limit. */
export const MAX_MEMBERS = 64;

/** The fields of one request, or a list of requests. */
export type CallInput = {
  readonly [Field in keyof CheckRequest]?: CheckRequest[Field] | undefined;
} & {
  readonly requests?: readonly CheckRequest[] | undefined;
  readonly id?: string | undefined;
};

/** Returns only the fields of an input's single request. If the key is missing, the limiter rejects it. */
export function singleOf({ policy, key, cost, plan, limits }: CallInput): CheckRequest {
  return { policy, key: key!, cost, plan, limits };
}

/** A list of at most `maxItems`. */
export function boundedList<Item extends v.GenericSchema>(
  item: Item,
  maxItems: number,
  noun: string,
) {
  const list = about(v.array(item, `a list of at most ${maxItems} ${noun}`), { maxItems });
  return list as v.GenericSchema<unknown, readonly v.InferOutput<Item>[]>;
}

/** Whether a value is an object with at most MAX_MEMBERS values, which all pass the test. */
function isMapOf(value: unknown, isMember: (member: unknown) => boolean): boolean {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return false;
  const members = Object.values(value);
  return members.length <= MAX_MEMBERS && members.every(isMember);
}

const isNumber = (value: unknown) => typeof value === "number";
const isCost = (value: unknown) => isNumber(value) || isMapOf(value, isNumber);
const isOption = (value: unknown) => typeof value !== "object";

const AMOUNT = { type: "integer", minimum: 0, maximum: MAX_UNITS };
const COST = 'a whole number, or one for each unit such as { "tokens": 1200 }';

export const cost = about(v.custom<Cost>(isCost, COST), {
  title: "Cost",
  anyOf: [AMOUNT, { type: "object", additionalProperties: AMOUNT }],
  description:
    "A number counts for every limit; a request has 1 by default. An object has an amount for each unit: limits " +
    "without a unit then count 1",
});

const limit = v.custom<Limit>(
  (value) => isMapOf(value, isOption),
  'a limit such as { "algorithm": "token-bucket", "capacity": 100, "refill": "10/s" }',
);

export const limits = boundedList(about(limit, { $ref: "#/$defs/Limit" }), MAX_LIMITS, "limits");

const key = about(v.string("a string"), {
  minLength: 1,
  maxLength: MAX_KEY_LENGTH,
  description: "Key to count for, such as user:42",
});

export const id = about(v.string("a string"), {
  minLength: 1,
  maxLength: MAX_ID_LENGTH,
  description: "Id of the call or reservation. A retry with the same id is charged once",
});

/** JSON must have a string. The type also allows the milliseconds that gRPC passes to the same calls. */
const duration = (description: string) =>
  about(v.string('a duration such as "30s"'), description) as v.GenericSchema<
    unknown,
    string | number
  >;

export const keyRequest = resource("KeyRequest", {
  policy: optionalOf(
    v.string("a policy's name"),
    "If missing or unknown, the default policy of the service is used, if it has one",
  ),
  key,
  plan: optionalOf(v.string("a plan's name"), "A plan of the policy. Needs the permission choose"),
  limits: optionalOf(limits, "Limits instead of a plan. Needs the permission choose"),
});

export const plainRequest = resource("PlainRequest", {
  ...keyRequest.entries,
  cost: v.optional(cost),
});

/** The fields of a request in a query string. A cost by unit is JSON. */
export const requestQuery = v.strictObject(v.omit(plainRequest, ["limits"]).entries);

export const requestWithId = resource("RequestWithId", {
  ...plainRequest.entries,
  id: v.optional(id),
});

export const checkEachRequest = resource("CheckEachRequest", {
  requests: boundedList(requestWithId, MAX_BATCH, "requests"),
});

export const requests = about(boundedList(plainRequest, MAX_LIST_REQUESTS, "requests"), {
  minItems: 1,
});

const ONE_OR_LIST = "The fields of one request, with at least its key; or else `requests`";

export const checkRequest = resource(
  "CheckRequest",
  { ...requestWithId.entries, key: v.optional(key), requests: v.optional(requests) },
  ONE_OR_LIST,
);

export const usageRequest = resource(
  "UsageRequest",
  {
    ...keyRequest.entries,
    key: v.optional(key),
    requests: v.optional(boundedList(keyRequest, MAX_LIST_REQUESTS, "requests")),
  },
  ONE_OR_LIST,
);

/**
 * A waiter is a request that its client queues, and sends again after each denial. The limiter remembers the position
 * of the oldest waiter of a key between its calls, so that the waiters of all processes are served in order.
 *
 * For example, a request is denied and its client will retry in 500 ms. With `keepMs: [500]`, younger waiters of other
 * processes are held back until that retry. `waitedMs` tells the limiter which of them is older.
 */
const waiter = resource(
  "Waiter",
  {
    id: about(id, "Names the process, which keeps the order of its own requests"),
    waitedMs: about(v.number("a number"), "How long the request has waited"),
    keepMs: about(
      boundedList(v.number("a number"), MAX_LIST_REQUESTS, "numbers"),
      "By request: if the call is denied, the time until the next one, at most 10,000. With 0, it keeps no position",
    ),
    deniedMs: optionalOf(v.number("a number"), "The time since its first denial"),
    leftMs: optionalOf(
      v.number("a number"),
      "How much longer it may wait; by default for ever. A denial is reported if it ends the wait",
    ),
    waitsFor: optionalOf(
      v.string("a string"),
      "The `limitName` of its last denial. It then keeps a position only at the limits with that unit",
    ),
    // The last two are for a request that times out in its client's queue. The call only records that as a denial.
    deniedBy: optionalOf(
      v.string("a string"),
      "It has given up behind others that wait for this limit. The call takes nothing, and reports a denial",
    ),
    turnMs: optionalOf(
      v.number("a number"),
      "With `deniedBy`: the time until its turn would have come",
    ),
  },
  "The caller waits after a denial, which then starts no `blockFor`. It yields to older waiters of other " +
    "processes, and is denied until its slot in a leaky bucket is due",
);

export const reserveRequest = resource(
  "ReserveRequest",
  {
    ...checkRequest.entries,
    ttl: v.optional(
      duration(
        "Time to settle the reservation; by default the ttl of its concurrency limits, or else 1m",
      ),
    ),
    waiter: v.optional(waiter),
    awaitsPermit: v.optional(flag("The caller asks again if only permits are lacking")),
    // The client draws the id of the reservation, so it knows that id even if the response never arrives.
    newId: optionalOf(id, "Without `id`: a random id, to settle a call whose answer is lost"),
  },
  ONE_OR_LIST,
);

export const resetRequest = resource("ResetRequest", {
  ...keyRequest.entries,
  limit: optionalOf(v.string("a limit's id"), "The only limit to clear. A block then stays"),
  previous: optionalOf(v.boolean("true or false"), "Also clears the total of the previous period"),
});

export const blockRequest = resource("BlockRequest", {
  ...keyRequest.entries,
  duration: duration(
    "How long the key is denied: such as 4s, or the text of a Retry-After, which blocks for a day at most",
  ),
});

const isTtl = (value: unknown) => isNumber(value) && value >= 0 && value <= MAX_RECORD_MS;

export const ttlMs = about(v.custom<number>(isTtl, `a number from 0 to ${MAX_RECORD_MS}`), {
  ...AMOUNT,
  maximum: MAX_RECORD_MS,
  description: "Milliseconds for which the reservation can be settled; 0 if it holds nothing",
});

/** A cost, or a list with a cost or null for each request. */
const isUsed = (value: unknown) =>
  Array.isArray(value)
    ? value.length <= MAX_LIST_REQUESTS && value.every((cost) => cost === null || isCost(cost))
    : isCost(value);

const costReference = { $ref: "#/components/schemas/Cost" };

export const used = about(
  v.custom<Cost | (Cost | null)[]>(isUsed, `${COST}, or a list with one of these for each request`),
  {
    anyOf: [costReference, { type: "array", items: { anyOf: [costReference, { type: "null" }] } }],
    description:
      "The true cost of all requests, or a list with one for each. Null or a missing unit keeps the estimate",
  },
);
