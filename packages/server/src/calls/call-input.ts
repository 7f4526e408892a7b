// Converts the input of a call to the arguments of the limiter. An input has either the fields of one request, as in
// { policy, key }, or a list, as in { requests: [{ policy, key }] }.
//
// The schemas cannot require a key, since a list has none. The limiter rejects a single request that lacks it.

import type { CheckRequest, Held, Requests } from "tidegate";
import { requestError } from "tidegate/internal/options";
import { type CallInput, plainRequest, singleOf } from "./requests.ts";

const REQUEST_FIELDS = Object.keys(plainRequest.entries) as (keyof CheckRequest)[];

/**
 * Returns the list of an input, or else its single request.
 * @throws TidegateError INVALID_REQUEST if the input mixes the two forms.
 */
export function toRequests(input: CallInput): Requests {
  if (input.requests === undefined) {
    // An input without an id is a request already, and needs no copy.
    return input.id === undefined ? (input as CheckRequest) : singleOf(input);
  }

  const stray = REQUEST_FIELDS.find((field) => input[field] !== undefined);
  if (stray === undefined) return input.requests;
  throw requestError(
    stray,
    "left out when requests is set: put it in each request instead",
    input[stray],
  );
}

/**
 * Returns the reservation to settle or extend. Here the forms may be mixed, because a caller may send back the whole
 * result of `reserve`. Its policy and key are then ignored.
 */
export function toHeld(input: CallInput & Pick<Held, "id" | "ttlMs">): Held {
  const { id, ttlMs, requests } = input;
  return requests === undefined ? { ...singleOf(input), id, ttlMs } : { requests, id, ttlMs };
}

/** Returns the requests as a list, whichever form the input has. It validates nothing. */
export function requestsOf(input: CallInput): readonly CheckRequest[] {
  return input.requests ?? [input as CheckRequest];
}
