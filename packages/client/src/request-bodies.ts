// Checks requests as the library does, and keeps the fields that the service accepts.

import type { CheckRequest, Held } from "tidegate";
import {
  validateCost,
  validateId,
  validateKey,
  validateRequest,
  validateRequests,
} from "tidegate/internal";
import { requestError } from "tidegate/validation";
import { MAX_REQUESTS } from "./protocol.ts";

/** @throws TidegateError INVALID_REQUEST, like all functions here. */
export function checkBody(request: CheckRequest): CheckRequest {
  validateRequest(request);
  const { policy, key, cost, id, ownLimits } = request;
  if (policy !== undefined && typeof policy !== "string")
    throw requestError("policy", "a policy's name", policy);
  validateKey(key);
  if (cost !== undefined) validateCost(cost);
  validateId(id);
  if (ownLimits !== undefined)
    throw requestError("ownLimits", "left out: the service sets the limits", ownLimits);
  return { policy, key, cost, id };
}

export function checkBodies(requests: readonly CheckRequest[]): CheckRequest[] {
  const bodies: CheckRequest[] = [];
  validateRequests(requests, (request) => bodies.push(checkBody(request)));
  if (bodies.length > MAX_REQUESTS)
    throw requestError("requests", `at most ${MAX_REQUESTS}`, bodies.length);
  return bodies;
}

export function heldBody(held: Held): Held {
  const { policy, key, id } = checkBody(held);
  if (id === undefined) throw requestError("id", "the id of the reservation or permit", id);
  return { policy, key, id };
}
