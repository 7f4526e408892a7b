// The calls that the service offers, each with the right that it needs. A door adds only its codec.

import type { CheckRequest, Held, Limiter, ReserveRequest } from "tidegate";
import type { Access } from "../access/access.ts";
import type { Caller, Right } from "../access/caller.ts";

/** The most requests in one call of `checkAll`, or in one batch of calls. */
export const MAX_BATCH = 1_000;

/** Several requests. `checkEvery` decides them as one, under one id. */
export interface ListRequest {
  readonly requests: readonly CheckRequest[];
  readonly id?: string;
}

/** A reservation and its actual cost. */
export interface SettleRequest extends Held {
  readonly actual: number;
}

export type CallInput = CheckRequest | ListRequest;

export interface ServiceCall<Input extends CallInput, Result> {
  readonly right: Right;
  readonly run: (limiter: Limiter, input: Input) => Result;
}

function call<Input extends CallInput, Result>(
  right: Right,
  run: (limiter: Limiter, input: Input) => Result,
): ServiceCall<Input, Result> {
  return { right, run };
}

export const CALLS = {
  check: call("check", (limiter, request: CheckRequest) => limiter.check(request)),
  checkNow: call("check", (limiter, request: CheckRequest) => limiter.checkNow(request)),
  checkAll: call("check", (limiter, { requests }: ListRequest) => limiter.checkAll(requests)),
  checkEvery: call("check", (limiter, { requests, ...options }: ListRequest) =>
    limiter.checkEvery(requests, options),
  ),
  peek: call("check", (limiter, request: CheckRequest) => limiter.peek(request)),
  reserve: call("hold", (limiter, request: ReserveRequest) => limiter.reserve(request)),
  settle: call("hold", (limiter, { actual, ...held }: SettleRequest) =>
    limiter.settle(held, actual),
  ),
  refund: call("hold", (limiter, request: CheckRequest) => limiter.refund(request)),
  acquire: call("hold", (limiter, request: CheckRequest) => limiter.acquire(request)),
  release: call("hold", (limiter, permit: Held) => limiter.release(permit)),
  extend: call("hold", (limiter, permit: Held) => limiter.extend(permit)),
  explain: call("admin", (limiter, request: CheckRequest) => limiter.explain(request)),
  reset: call("admin", (limiter, request: CheckRequest) => limiter.reset(request)),
};

/** The parts of the service that a call needs. */
export interface CallContext {
  readonly limiter: Limiter;
  readonly access: Access;
}

/** @throws ProblemError, at once, if the caller lacks the right for one of the requests. */
export function runCall<Input extends CallInput, Result>(
  { limiter, access }: CallContext,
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
