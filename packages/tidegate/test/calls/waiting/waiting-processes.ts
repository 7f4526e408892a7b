import {
  concurrency,
  type Limit,
  type Requests,
  type ScheduleOptions,
  tokenBucket,
} from "tidegate";
import { wrapStore } from "tidegate/internal";
import { createManualClock } from "../../support/manual-clock.ts";
import { createManualTimer } from "../../support/manual-timer.ts";
import { createSharedStore } from "../../support/shared-store.ts";
import { createTestLimiter } from "../../support/test-limiter.ts";

export const ALL_PROCESSES = [0, 1, 2, 3];
export const request = { policy: "api", key: "k" };
export const permits = (limit: number) => concurrency({ limit, ttl: "30s" });
export const BUCKET = tokenBucket({ capacity: 5, refill: "10/s" });

/** Creates the processes. `starts` has the process of each job that has begun, in order. */
export function create(
  limits: Limit[],
  { workMs, hasSlots = false }: { workMs: number; hasSlots?: boolean },
) {
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  const store = createSharedStore(clock, { slots: hasSlots });
  const processes = ALL_PROCESSES.map(() =>
    createTestLimiter({ api: { limits } }, { clock, store: wrapStore(store), internal: { timer } }),
  );
  const starts: number[] = [];
  const scheduleOn = (
    processId: number,
    requests: Requests = request,
    options?: ScheduleOptions,
  ) => {
    const work = () => {
      starts.push(processId);
      return new Promise<void>((resolve) => timer.after(workMs, resolve));
    };
    return processes[processId]!.limiter.schedule(requests, work, options);
  };
  /** Starts workers that schedule their next job as soon as the last one has ended. */
  const keepBusy = (
    processId: number,
    { workers, requests = request }: { workers: number; requests?: Requests },
  ) => {
    const loop = (): unknown => scheduleOn(processId, requests).then(loop);
    for (let count = 0; count < workers; count += 1) loop();
  };
  return { timer, store, processes, starts, scheduleOn, keepBusy };
}
