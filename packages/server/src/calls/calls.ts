// The calls that the service offers, each with the right that it needs. A door adds only its codec.

import type { CheckRequest, Limiter } from "tidegate";
import type { GenericSchema } from "valibot";
import type { Access } from "../access/access.ts";
import type { Caller, Right } from "../access/caller.ts";
import {
  acquireRequest,
  checkAllRequest,
  checkEveryRequest,
  checkRequest,
  heldRequest,
  type ListRequest,
  reserveRequest,
  settleRequest,
} from "./requests.ts";

export type CallInput = CheckRequest | ListRequest;

export interface ServiceCall<Input extends CallInput, Result> {
  readonly right: Right;
  readonly input: GenericSchema<unknown, Input>;
  run(limiter: Limiter, input: Input): Result;
}

function call<Input extends CallInput, Result>(
  right: Right,
  input: GenericSchema<unknown, Input>,
  run: (limiter: Limiter, input: Input) => Result,
): ServiceCall<Input, Result> {
  return { right, input, run };
}

export const CALLS = {
  check: call("check", checkRequest, (limiter, request) => limiter.check(request)),
  checkAll: call("check", checkAllRequest, (limiter, { requests }) => limiter.checkAll(requests)),
  checkEvery: call("check", checkEveryRequest, (limiter, { requests, ...options }) =>
    limiter.checkEvery(requests, options),
  ),
  peek: call("check", checkRequest, (limiter, request) => limiter.peek(request)),
  reserve: call("hold", reserveRequest, (limiter, request) => limiter.reserve(request)),
  settle: call("hold", settleRequest, (limiter, { actual, ...held }) =>
    limiter.settle(held, actual),
  ),
  refund: call("hold", checkRequest, (limiter, request) => limiter.refund(request)),
  acquire: call("hold", acquireRequest, (limiter, request) => limiter.acquire(request)),
  release: call("hold", heldRequest, (limiter, permit) => limiter.release(permit)),
  extend: call("hold", heldRequest, (limiter, permit) => limiter.extend(permit)),
  explain: call("admin", checkRequest, (limiter, request) => limiter.explain(request)),
  reset: call("admin", checkRequest, (limiter, request) => limiter.reset(request)),
};

/** A check without a promise. It returns undefined if memory cannot decide. */
export const CHECK_NOW = call(CALLS.check.right, checkRequest, (limiter, request) =>
  limiter.checkNow(request),
);

/** The parts of the service that a call needs. */
export interface CallParts {
  readonly limiter: Limiter;
  readonly access: Access;
}

/** @throws ProblemError, at once, if the caller lacks the right for one of the requests. */
export function runCall<Input extends CallInput, Result>(
  { limiter, access }: CallParts,
  caller: Caller,
  { right, run }: ServiceCall<Input, Result>,
  input: Input,
): Result {
  if (!caller.may(right))
    for (const { policy } of requestsOf(input)) access.require(caller, right, policy);
  return run(limiter, input);
}

export function requestsOf(input: CallInput): readonly CheckRequest[] {
  return "requests" in input ? input.requests : [input];
}
