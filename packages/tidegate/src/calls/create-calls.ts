// The calls of a limiter. Each is repeated for the candidates of its policies: limits that are counted, but not
// enforced. Callers never wait for a candidate, and its errors never reach them.

import type { Decision } from "../decision.ts";
import type { CheckOptions, CheckRequest, Held, KeyRequest, Requests, Used } from "../limiter.ts";
import { listOf, requestsOf, withoutId } from "../policy/request.ts";
import type { Telemetry } from "../ports/telemetry.ts";
import type { CallContext } from "./call-context.ts";
import type { LimiterCalls } from "./call-table.ts";
import { createChecks } from "./checks.ts";
import { createKeyCalls } from "./key-calls.ts";
import { Resender } from "./resender.ts";
import { createReservations } from "./reservations.ts";
import { createSchedule, type ScheduleCalls, type ScheduleTime } from "./schedule.ts";

const ignore = () => undefined;

export function createCalls(
  context: CallContext,
  time: ScheduleTime,
  telemetry: Telemetry | undefined,
): LimiterCalls & { close(): Promise<unknown> } {
  const { entries } = context;
  const resender = new Resender({ ...time, warn: ignore });
  const candidate = candidateCalls({ ...context, resender }, telemetry);
  /** Runs `repeat` before the caller gets the answer, so that the calls for the candidate keep their order. */
  const after = <Answer>(answer: Promise<Answer>, repeat: (answer: Answer) => unknown) => {
    if (entries.hasCandidates) answer.then(repeat).catch(ignore);
    return answer;
  };
  /** If another policy denies, the candidate would not have been charged either. */
  const triedOf = (requests: Requests, { allowed, policy }: Decision) =>
    listOf(requests).filter(
      (one) => entries.hasCandidate(one) && (allowed || entries.find(one.policy).name === policy),
    );
  const repeatCheck = (requests: Requests, decision: Decision, options?: CheckOptions) => {
    const tried = triedOf(requests, decision);
    const { id, chargeDenied = false } = options ?? {};
    if (tried.length > 0) candidate().check(tried, { id, chargeDenied }).catch(ignore);
  };
  const changeHeld = (held: Held, used: Used, call: (tried: Held, used: Used) => unknown) => {
    const requests = listOf(requestsOf(held));
    const isTried = (_: unknown, index: number) => entries.hasCandidate(requests[index]!);
    const tried = {
      id: held.id,
      requests: requests.filter(isTried),
      ttlMs: held.ttlMs || undefined,
    };
    return (
      tried.requests.length > 0 && call(tried, Array.isArray(used) ? used.filter(isTried) : used)
    );
  };
  /** Also during an override: the candidate still has counts from before. */
  const hasCandidate = ({ policy }: KeyRequest) =>
    entries.candidateOf(entries.find(policy)) !== undefined;

  const checks = createChecks(context, (requests, answer, options) =>
    after(answer, (decision) => repeatCheck(requests, decision, options)),
  );
  const own = { ...createReservations(context), ...createKeyCalls(context) };
  const reserve: ScheduleCalls["reserve"] = (requests, options, willRetry) =>
    after(own.reserve(requests, options), async (reservation) => {
      const tried = triedOf(requests, reservation);
      if (tried.length === 0 || (willRetry && !reservation.allowed)) return;
      const held = await candidate().reserve(tried, { id: reservation.id, ttl: options?.ttl });
      // The caller settles no denied reservation.
      if (!reservation.allowed) await candidate().settle(held);
    });
  const calls = {
    ...checks,
    checkNow(requests) {
      const decision = checks.checkNow(requests);
      if (entries.hasCandidates && decision !== undefined) repeatCheck(requests, decision);
      return decision;
    },
    checkAll: (requests, options) =>
      after(checks.checkAll(requests, options), (decisions) => {
        for (const [index, one] of requests.entries())
          repeatCheck(withoutId(one), decisions[index]!, one);
      }),
    reserve: (requests, options) => reserve(requests, options, false),
    settle: (held, used, options) =>
      after(waiting.settling(held, own.settle(held, used, options)), () =>
        changeHeld(held, used, candidate().settle),
      ),
    extend: (held, options) =>
      after(own.extend(held, options), () =>
        changeHeld(held, undefined, (tried) => candidate().extend(tried)),
      ),
    async peek(request, options) {
      const status = await own.peek(request, options);
      const { plan, ownLimits: limits } = status;
      if (!entries.hasCandidates || !entries.hasCandidate({ ...request, plan, limits }))
        return status;
      return { ...status, candidate: await candidate().peek(request, options) };
    },
    refund: (request, options) =>
      after(
        own.refund(request, options),
        () => entries.hasCandidate(request) && candidate().refund(request, { id: options?.id }),
      ),
    reset: (request, options) =>
      after(
        own.reset(request, options),
        () => hasCandidate(request) && candidate().reset(keyOf(request)),
      ),
    block: (request, duration, options) =>
      after(
        own.block(request, duration, options),
        () => hasCandidate(request) && candidate().block(keyOf(request), duration),
      ),
  } satisfies Omit<LimiterCalls, "schedule">;
  const describe = entries.describe.bind(entries);
  const waiting = createSchedule(
    { ...calls, peek: own.peek, reserve, describe, hasCandidates: () => entries.hasCandidates },
    time,
  );
  return {
    ...calls,
    schedule: waiting.schedule,
    close() {
      waiting.close();
      return Promise.all([context.resender.close(), resender.close()]);
    },
  };
}

function keyOf({ policy, key }: CheckRequest): KeyRequest {
  return { policy, key };
}

/** Creates the calls for candidates with their first use: V8 optimizes a closure better if it has no twin. */
function candidateCalls(context: CallContext, telemetry: Telemetry | undefined) {
  const create = () => {
    const own: CallContext = {
      ...context,
      entryOf: (policy) => context.entries.candidateOf(context.entryOf(policy))!,
      decided: ({ parts: _, ...decision }) => telemetry?.candidateDecided?.(decision),
      alsoCharged: undefined,
      warn: ignore,
    };
    return { ...createChecks(own), ...createReservations(own), ...createKeyCalls(own) };
  };
  let calls: ReturnType<typeof create> | undefined;
  return () => (calls ??= create());
}
