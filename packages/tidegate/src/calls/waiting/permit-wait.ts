// Lets a request wait briefly for a permit. A response leaves before its permit is back in the store, so a caller who
// keeps a concurrency limit would otherwise be denied now and then. Middlewares and the service's `guard` use it.

import { findDeniedIndex } from "../../decisions/combine.ts";
import type { Decision } from "../../decisions/decision.ts";
import type { CheckRequest, Limiter, Requests, ScheduleOptions, Work } from "../../limiter.ts";
import { memoize } from "../../platform/memoize.ts";
import { IS_WORKER } from "../../platform/node-module.ts";
import { type QueueHints, type ReserveHints, toRequestList } from "../../policy/request.ts";
import { systemTimer } from "../../runtime/system.ts";

/** In real time, whatever the limiter's timer is: the release is on its way through a network. */
const PAUSES_MS = [3, 12, 30];

/** A decision under the hint `awaitsPermit`. */
type MaybeProvisional = Decision & { readonly provisional?: true };

/** By key: the number of its requests that wait, and its limit. */
const createWaiting = () => new Map<string, { count: number; limit: number }>();
const waitingOf = memoize((_: Limiter) => createWaiting());

const nameOf = ({ policy, key }: CheckRequest) => `${policy}:${key}`;

/**
 * Reserves by `ask`. If a concurrency limit denies that, asks again for up to 50 ms.
 * @param ask must call `leave` before it runs any work: a request that runs no longer counts as waiting.
 */
export async function awaitPermit<Result extends MaybeProvisional>(
  limiter: Limiter,
  requests: Requests,
  ask: (hints?: ReserveHints, leave?: () => void) => Promise<Result>,
): Promise<Result> {
  // In a Worker, a request that is cancelled would stay counted.
  const waiting = IS_WORKER ? createWaiting() : waitingOf(limiter);
  // A caller who keeps the limit has no more requests in flight than that. So a flood is denied at once.
  const isFull = (request: CheckRequest) => {
    const queue = waiting.get(nameOf(request));
    return queue !== undefined && queue.count >= queue.limit;
  };
  if (waiting.size > 0 && toRequestList(requests).some(isFull)) return ask();
  let decision = await ask({ awaitsPermit: true });
  if (!decision.provisional) return decision;
  const request = toRequestList(requests)[findDeniedIndex(decision)]!;
  if (isFull(request)) return ask();
  const queue = waiting.get(nameOf(request)) ?? { count: 0, limit: decision.limit };
  waiting.set(nameOf(request), queue);
  queue.count += 1;
  let hasLeft = false;
  const leave = () => {
    if (hasLeft) return;
    hasLeft = true;
    queue.count -= 1;
    if (queue.count === 0) waiting.delete(nameOf(request));
  };
  try {
    for (let index = 0; decision.provisional; index += 1) {
      await new Promise<void>((resolve) => systemTimer.after(PAUSES_MS[index]!, resolve));
      decision = await ask({ awaitsPermit: index + 1 < PAUSES_MS.length }, leave);
    }
    return decision;
  } finally {
    leave();
  }
}

/** Like `schedule` with `retry: false`, but it waits briefly for a permit. */
export function scheduleSoon(
  limiter: Limiter,
  requests: Requests,
  work: Work<unknown>,
  { signal, maxQueueMs }: Pick<ScheduleOptions, "signal"> & QueueHints,
): Promise<Decision> {
  const schedule: (...all: [Requests, Work<unknown>, object, unknown]) => Promise<Decision> =
    limiter.schedule.bind(limiter);
  return awaitPermit(limiter, requests, (hints, leave) => {
    const run: Work<unknown> = (...all) => {
      leave?.();
      return work(...all);
    };
    return schedule(requests, run, { retry: false, signal }, { ...hints, maxQueueMs });
  });
}
