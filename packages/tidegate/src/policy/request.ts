// Validates requests. Each check is a small function that creates its error elsewhere, so that the engine can inline it
// into the path of a decision.

import type { TidegateError } from "../errors.ts";
import { MAX_UNITS } from "../options/options.ts";
import { type FieldName, invalid, pathOf, show, withPath } from "../options/problem.ts";
import { countedKey, MAX_COUNTED } from "./counted-key.ts";

/** The most requests that are decided as one. Envoy Gateway allows 256 rules on a route. */
export const MAX_EVERY = 256;

/**
 * Maximum length of a key, in UTF-16 code units. Long keys are counted by their hash, which takes 0.3 ms for the
 * longest.
 */
export const MAX_KEY_LENGTH = 65_536;

/** A request with its defaults filled in. */
export interface NamedRequest {
  readonly policy: string;
  readonly key: string;
  readonly cost: number;
}

/** Throws if `request` is not an object. */
export function validateRequest(request: unknown): void {
  if (typeof request === "object" && request !== null) return;
  throw requestError("request", "an object with policy and key", request);
}

/** Validates all requests of a batch before the first is decided, so that an invalid one takes nothing. */
export function validateRequests<Request>(
  requests: readonly Request[],
  validateOne: (request: Request) => void,
): void {
  if (!Array.isArray(requests)) {
    throw requestError("requests", "a list of requests", requests);
  }
  let index = 0;
  try {
    for (; index < requests.length; index += 1) validateOne(requests[index]!);
  } catch (error) {
    throw withPath(error, (path) => ["requests", index, ...(path[0] === "request" ? [] : path)]);
  }
}

/** Returns a key as it is counted; throws if it is invalid. */
export function validateKey(key: unknown): string {
  if (typeof key === "string" && key.length > 0) {
    if (key.length <= MAX_COUNTED) return key;
    if (key.length <= MAX_KEY_LENGTH) return countedKey(key);
  }
  throw textError("key", MAX_KEY_LENGTH, key);
}

function textError(field: FieldName, most: number, value: unknown): TidegateError {
  const isLong = typeof value === "string" && value.length > 0;
  const got = isLong ? `${value.length} characters` : show(value);
  const expected = `a string of 1 to ${most} characters`;
  return invalid({ path: pathOf(field), expected, got }, "INVALID_REQUEST");
}

/** Throws if `cost` is invalid. */
export function validateCost(cost: unknown): void {
  if (Number.isInteger(cost) && (cost as number) >= 0 && (cost as number) <= MAX_UNITS) return;
  throw costError(cost);
}

function costError(cost: unknown): TidegateError {
  return requestError("cost", `a whole number from 0 to ${MAX_UNITS}`, cost);
}

/** Maximum length of the id of a request, reservation or permit, in UTF-16 code units. */
export const MAX_ID_LENGTH = 128;

/** Throws if `id` is set and invalid. */
export function validateId(id: unknown): void {
  if (id === undefined) return;
  if (typeof id === "string" && id.length > 0 && id.length <= MAX_ID_LENGTH) return;
  throw textError("id", MAX_ID_LENGTH, id);
}

/** Creates the error for an invalid request: "cost must be a whole number, got 1.5". */
export function requestError(
  field: FieldName,
  expected: string,
  value: unknown,
  remedy?: string,
): TidegateError {
  return invalid({ path: pathOf(field), expected, got: show(value), remedy }, "INVALID_REQUEST");
}
