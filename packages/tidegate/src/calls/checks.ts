// check, checkAll and peek: the path of most decisions.

import { type Decision, ensureLimits } from "../decision.ts";
import type { CheckRequest, Limiter } from "../limiter.ts";
import { countedKey } from "../policy/counted-key.ts";
import {
  requestError,
  validateCost,
  validateId,
  validateKey,
  validateRequest,
  validateRequests,
} from "../policy/request.ts";
import type { Thenable } from "../ports/store.ts";
import {
  abortable,
  type CallContext,
  orLater,
  refusePermits,
  reported,
  validateCheck,
} from "./call-context.ts";
import { entryFor, type LimitedTarget, type LimiterPolicy } from "./policy-entries.ts";
import { untilAborted } from "./until-aborted.ts";

export type Checks = Pick<Limiter, "check" | "checkNow" | "checkAll" | "peek">;

export function createChecks(context: CallContext): Checks {
  const { decided, entries, checked } = context;
  const find = createFind(context);

  function decide(request: CheckRequest, consume: boolean): Decision | Thenable<Decision> {
    validateRequest(request);
    let entry = find(request.policy);
    if (request.ownLimits !== undefined) entry = entryFor(entry, request.ownLimits);
    const key = validateKey(request.key);
    let cost = 1;
    if (request.cost !== undefined) {
      cost = request.cost;
      validateCost(cost);
    }
    const { id } = request;
    if (id === undefined && entry.overrides === undefined && !entry.policy.hasPermits) {
      return entry.store.decide(entry.policy, key, cost, consume);
    }
    validateId(id);
    return decideWhole(context, entry, request, consume);
  }

  return {
    check(request, options) {
      try {
        options?.signal?.throwIfAborted();
        const answer = options?.chargeDenied ? charge(context, request) : decide(request, true);
        // Not isPromise(): this is the path of most checks.
        if (!("then" in answer)) {
          if (decided !== undefined) decided(answer, request.cost ?? 1);
          if (entries.hasCandidates) checked?.(request, Promise.resolve(), options);
          return Promise.resolve(answer);
        }
        const later = Promise.resolve(answer);
        if (entries.hasCandidates) checked?.(request, later, options);
        const decision =
          decided === undefined ? later : later.then((one) => reported(context, one, request.cost));
        const signal = options?.signal;
        return signal === undefined ? decision : untilAborted(decision, signal);
      } catch (error) {
        return Promise.reject(error);
      }
    },
    checkNow(request) {
      validateRequest(request);
      // Without decideNow(), the store always decides at once.
      const isMemory = find(request.policy).store.decideNow === undefined;
      const decision = isMemory ? (decide(request, true) as Decision) : decideNow(context, request);
      if (decision !== undefined && decided !== undefined) decided(decision, request.cost ?? 1);
      return decision;
    },
    async checkAll(requests, options) {
      options?.signal?.throwIfAborted();
      validateRequests(requests, (request) => refusePermits(validateCheck(context, request)));
      const answers = requests.map((request) => orRejected(() => decide(request, true)));
      const report = (one: Decision, index: number) =>
        reported(context, one, requests[index]!.cost);
      if (areDecisions(answers)) return answers.map(report);
      // Report each decision when it arrives, even if another one fails or the caller aborts.
      const decisions = answers.map(async (answer, index) => report(await answer, index));
      return untilAborted(Promise.all(decisions), options?.signal);
    },
    peek: (request, options) =>
      abortable(options?.signal, async () => ensureLimits(await decide(request, false))),
  };
}

/** Creates a function that finds policies. It compares the last name first, which is cheaper than hashing it. */
function createFind({
  entries,
  entryOf,
}: CallContext): (name: string | undefined) => LimiterPolicy {
  let lastName: string | undefined;
  let lastEntry: LimiterPolicy | undefined;
  let lastGeneration = -1;
  return function find(name) {
    if (name === lastName && lastGeneration === entries.generation) return lastEntry!;
    const entry = entryOf(name);
    lastName = name;
    lastEntry = entry;
    lastGeneration = entries.generation;
    return entry;
  };
}

/** Decides a request if memory can, although the store is shared. */
function decideNow(context: CallContext, request: CheckRequest): Decision | undefined {
  const entry = validateCheck(context, request);
  refusePermits(entry);
  const { id, key, cost = 1 } = request;
  const target = context.entries.target(entry, key, cost);
  if (target.fixed !== undefined) return target.fixed;
  // The store may have an answer for this id.
  const decision =
    id === undefined ? target.store.decideNow!(target.policy, countedKey(key), cost) : undefined;
  return decision === undefined ? undefined : orLater(target, decision);
}

/** Decides a request, and charges its cost even if it is denied. */
function charge(context: CallContext, request: CheckRequest): Decision | Promise<Decision> {
  const entry = validateCheck(context, request);
  refusePermits(entry);
  const { id, key, cost = 1 } = request;
  if (id !== undefined) throw requestError("id", "left out if chargeDenied is set", id);
  const target = context.entries.target(entry, key, cost);
  if (target.fixed !== undefined) return target.fixed;
  const parts = [{ policy: target.policy, key: countedKey(key), cost }];
  const outcome = target.store.run({ kind: "take", parts, chargeDenied: true });
  return Promise.resolve(outcome).then(({ decision }) => orLater(target, decision));
}

/** Decides requests that involve overrides, permits or an id. */
export function decideWhole(
  context: CallContext,
  entry: LimiterPolicy,
  request: CheckRequest,
  consume: boolean,
): Decision | Thenable<Decision> {
  if (consume) refusePermits(entry);
  const { key, cost = 1 } = request;
  const target = context.entries.target(entry, key, cost);
  if (target.fixed !== undefined) return target.fixed;
  const answer = decideBy(target, request, consume);
  if (target.laterMs === undefined) return answer;
  return isPromise(answer)
    ? Promise.resolve(answer).then((decision) => orLater(target, decision))
    : orLater(target, answer);
}

function decideBy(
  { policy, store }: LimitedTarget,
  request: CheckRequest,
  consume: boolean,
): Decision | Thenable<Decision> {
  const { id, cost = 1 } = request;
  const key = countedKey(request.key);
  if (id === undefined || !consume) return store.decide(policy, key, cost, consume);
  const parts = [{ policy, key, cost }];
  const record = { id, ttlUs: policy.idTtlUs };
  // A check with an id may be settled later, so it needs a receipt.
  const outcome = store.run({ kind: "take", parts, record, receiptUs: record.ttlUs });
  return "then" in outcome ? outcome.then(({ decision }) => decision) : outcome.decision;
}

/** Turns an error that a memory store throws into a rejection, so that the rest of the batch is still decided. */
function orRejected(decide: () => Decision | Thenable<Decision>): Decision | Thenable<Decision> {
  try {
    return decide();
  } catch (error) {
    return Promise.reject(error);
  }
}

function areDecisions(answers: (Decision | Thenable<Decision>)[]): answers is Decision[] {
  return !answers.some(isPromise);
}

/** Replaces `instanceof Promise`, which takes a fifth of the time of a check in memory. */
function isPromise(answer: Decision | Thenable<Decision>): answer is Thenable<Decision> {
  return "then" in answer;
}
