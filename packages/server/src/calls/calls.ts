// The calls that the service offers, each with the permission that it needs. A frontend adds only its codec.

import type {
  CheckRequest,
  Decision,
  Held,
  KeyStatus,
  KeyUsage,
  Limiter,
  PolicyDescription,
  Requests,
  Reservation,
} from "tidegate";
import { type ReserveHints, requestError } from "tidegate/internal/options";
import { awaitPermit } from "tidegate/internal/service";
import type { GenericSchema } from "valibot";
import type { Access } from "../access/access.ts";
import type { Caller, Permission } from "../access/caller.ts";
import { heldRequest, settleRequest } from "./held-requests.ts";
import { withinOpenReads } from "./open-reads.ts";
import {
  blockRequest,
  type CallInput,
  checkEachRequest,
  checkRequest,
  keyRequest,
  plainRequest,
  requestWithId,
  reserveRequest,
  resetRequest,
  singleOf,
  usageRequest,
} from "./requests.ts";

export interface ServiceCall<Input extends CallInput, Result> {
  readonly permission: Permission;
  readonly input: GenericSchema<unknown, Input>;
  run(limiter: Limiter, input: Input, caller: Caller): Result;
}

function call<Input extends CallInput, Result>(
  permission: Permission,
  input: GenericSchema<unknown, Input>,
  run: (limiter: Limiter, input: Input, caller: Caller) => Result,
): ServiceCall<Input, Result> {
  return { permission, input, run };
}

type HintedReserve = (
  ...all: [...Parameters<Limiter["reserve"]>, ReserveHints]
) => Promise<Reservation>;

export const CALLS = {
  check: call("check", checkRequest, (limiter, input) =>
    limiter.check(oneOrList(input), input.id === undefined ? undefined : { id: input.id }),
  ),
  checkEach: call("check", checkEachRequest, (limiter, { requests }) =>
    limiter.checkEach(requests),
  ),
  peek: call("check", plainRequest, async (limiter, request, caller) =>
    visibleTo(caller, await limiter.peek(request)),
  ),
  usage: call(
    "check",
    usageRequest,
    (limiter, input): Promise<KeyUsage | KeyUsage[]> =>
      withinOpenReads(limiter, requestsOf(input).length, () =>
        limiter.usage(oneOrList(input) as CheckRequest),
      ),
  ),
  reserve: call("hold", reserveRequest, (limiter, { ttl, waiter, awaitsPermit, newId, ...input }) =>
    (limiter.reserve as HintedReserve)(
      oneOrList(input),
      { id: input.id, ttl: ttl === undefined ? undefined : withUnit(ttl) },
      { waiter, awaitsPermit, newId },
    ),
  ),
  settle: call("hold", settleRequest, (limiter, input) =>
    limiter.settle(
      heldOf(input),
      // A list in JSON has null for undefined.
      Array.isArray(input.used) ? input.used.map((cost) => cost ?? undefined) : input.used,
    ),
  ),
  extend: call("hold", heldRequest, (limiter, input) => limiter.extend(heldOf(input))),
  refund: call("hold", requestWithId, (limiter, { id, ...request }) =>
    limiter.refund(request, { id }),
  ),
  reset: call("reset", resetRequest, (limiter, { limit, previous, ...request }) =>
    limiter.reset(request, { limit, previous }),
  ),
  unblock: call("reset", keyRequest, (limiter, request) => limiter.unblock(request)),
  block: call("block", blockRequest, (limiter, { duration, ...request }) =>
    limiter.block(request, withUnit(duration)),
  ),
};

/** Only gRPC passes a number, from a field whose name ends in `_ms`. The schemas of JSON reject one. */
function withUnit(duration: string | number): string {
  return typeof duration === "number" ? `${duration}ms` : duration;
}

/** A check without a promise. It returns undefined if memory cannot decide. */
export const CHECK_NOW = call(CALLS.check.permission, checkRequest, (limiter, input) =>
  input.id === undefined ? limiter.checkNow(oneOrList(input)) : undefined,
);

/** The reservation of a middleware: it waits up to 50 ms for a permit. */
export const RESERVE_SOON = call(
  CALLS.reserve.permission,
  reserveRequest,
  (limiter, input, caller) =>
    awaitPermit(limiter, oneOrList(input), (hints) =>
      CALLS.reserve.run(limiter, { ...input, awaitsPermit: hints?.awaitsPermit }, caller),
    ),
);

/** The parts of the service that a call needs. */
export interface CallParts {
  readonly limiter: Limiter;
  readonly access: Access;
}

/** @throws ProblemError, at once, if the caller lacks a permission for one of the requests. */
export function runCall<Input extends CallInput, Result>(
  { limiter, access }: CallParts,
  caller: Caller,
  { permission, run }: ServiceCall<Input, Result>,
  input: Input,
): Result {
  if (input.requests === undefined) requirePermissions(access, caller, permission, input);
  else
    for (const request of input.requests) requirePermissions(access, caller, permission, request);
  return run(limiter, input, caller);
}

function requirePermissions(
  access: Access,
  caller: Caller,
  permission: Permission,
  request: CallInput,
): void {
  access.require(caller, permission, request.policy);
  if (request.plan !== undefined || request.limits !== undefined)
    access.require(caller, "choose", request.policy);
}

/** Returns the requests of an input that the limiter has accepted. */
export function requestsOf(input: CallInput): readonly CheckRequest[] {
  return input.requests ?? [input as CheckRequest];
}

/** Describes the limits of a decision. */
export function describeDecision(
  limiter: Limiter,
  { policy }: Decision,
  request: CheckRequest,
): PolicyDescription {
  // The decision has the hash of a long key, and only the key itself finds an override.
  try {
    return limiter.describe(policy, request.key, request);
  } catch {
    // A reload has removed the plan.
    return limiter.describe(policy, request.key);
  }
}

const REQUEST_FIELDS = Object.keys(plainRequest.entries) as (keyof CheckRequest)[];

/** Returns the list of an input, or else its single request. The limiter rejects a request without a key. */
function oneOrList(input: CallInput): Requests {
  if (input.requests === undefined)
    return input.id === undefined ? (input as CheckRequest) : singleOf(input);
  const stray = REQUEST_FIELDS.find((field) => input[field] !== undefined);
  if (stray === undefined) return input.requests;
  throw requestError(
    stray,
    "left out when requests is set: put it in each request instead",
    input[stray],
  );
}

/** Beside `requests`, the policy and key are those of the reservation's decision. They are ignored. */
function heldOf(input: CallInput & Pick<Held, "id" | "ttlMs">): Held {
  const { id, ttlMs, requests } = input;
  return requests === undefined ? { ...singleOf(input), id, ttlMs } : { requests, id, ttlMs };
}

/** The pattern of an override may name other customers, so it needs the permission `read`. */
function visibleTo(caller: Caller, status: KeyStatus): KeyStatus {
  if (caller.may("read", status.policy)) return status;
  const { override, ...visible } = status;
  return visible;
}
