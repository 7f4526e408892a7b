// Bounds the load on the limiter. Some calls are in flight, some batches wait for them, the rest is refused at once.
// Without this bound, a node that gets more calls than it can do would answer all of them too late. The store would
// then seem to be away, and its limits would be off.

import type { Limiter } from "tidegate";
import type { RefusedCounts } from "./telemetry/overload-log.ts";

/** Bounds of one queue, in decisions. */
interface QueueLimits {
  /** In flight, at which further calls wait. */
  readonly maxInFlight: number;
  /** In waiting calls, at which further calls are refused. */
  readonly maxWaiting: number;
}

/** So few that accepted calls are answered in time, even if the service gets twice the load that it can do. */
export const SINGLES: QueueLimits = { maxInFlight: 500, maxWaiting: 0 };
/** One large batch runs at a time, and three wait. */
export const BATCHES: QueueLimits = { maxInFlight: 500, maxWaiting: 3_000 };

/** The service has more calls than it can answer in time. The refused call took nothing. */
export class OverloadError extends Error {}

/** Created once, because a stack trace takes longer than a decision. */
const OVERLOADED = new OverloadError("the service is overloaded");

/** Runs a call that makes this many decisions, or refuses it. */
type Run = <Answer>(call: () => Promise<Answer>, decisions?: number) => Promise<Answer>;

export function createQueue({ maxInFlight, maxWaiting }: QueueLimits, refused: RefusedCounts): Run {
  const calls: { readonly decisions: number; readonly start: () => void }[] = [];
  let inFlight = 0;
  let waiting = 0;

  function finished(decisions: number): void {
    inFlight -= decisions;
    while (inFlight < maxInFlight && calls.length > 0) {
      const next = calls.shift()!;
      waiting -= next.decisions;
      next.start();
    }
  }
  const finishedOne = () => finished(1);

  function start<Answer>(call: () => Promise<Answer>, decisions: number): Promise<Answer> {
    inFlight += decisions;
    const answer = call();
    const end = decisions === 1 ? finishedOne : () => finished(decisions);
    answer.then(end, end);
    return answer;
  }

  return (call, decisions = 1) => {
    if (inFlight < maxInFlight) return start(call, decisions);
    if (waiting >= maxWaiting) {
      refused.calls += 1;
      return Promise.reject(OVERLOADED);
    }
    waiting += decisions;
    return new Promise((resolve, reject) => {
      calls.push({ decisions, start: () => start(call, decisions).then(resolve, reject) });
    });
  };
}

/** Returns the limiter with a queue in front of the methods that the ports call. A full queue throws OverloadError. */
export function withCallQueue(limiter: Limiter, refused: RefusedCounts): Limiter {
  const run = createQueue(SINGLES, refused);
  const runBatch = createQueue(BATCHES, refused);
  return {
    ...limiter,
    check(request, options) {
      try {
        // Decisions from memory take less time than a place in the queue.
        const decision = limiter.checkNow(request);
        if (decision !== undefined) return Promise.resolve(decision);
      } catch (error) {
        return Promise.reject(error);
      }
      return run(() => limiter.check(request, options));
    },
    checkAll: (requests, options) => {
      return runBatch(() => limiter.checkAll(requests, options), requests.length);
    },
    checkEvery: (requests, options) => {
      return run(() => limiter.checkEvery(requests, options), requests.length);
    },
    peek: (request, options) => run(() => limiter.peek(request, options)),
    reserve: (request, options) => run(() => limiter.reserve(request, options)),
    settle: (held, actual, options) => run(() => limiter.settle(held, actual, options)),
    refund: (request, options) => run(() => limiter.refund(request, options)),
    acquire: (request, options) => run(() => limiter.acquire(request, options)),
    release: (permit, options) => run(() => limiter.release(permit, options)),
    extend: (permit, options) => run(() => limiter.extend(permit, options)),
  };
}
