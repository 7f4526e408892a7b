// Runs the work of a job in schedule() that has got its reservation. The reservation is extended for as long as the
// work runs, and settled afterwards, whether the work succeeds or not.

import { holdsPermits } from "../../decisions/holdings.ts";
import type { Reservation, Work } from "../../limiter.ts";
import { type Job, wakeOnAbort } from "./job.ts";
import { JobReservation, type ReservationContext } from "./job-reservation.ts";
import type { OpenJobs } from "./open-jobs.ts";
import { keyOfQueue } from "./queues/queue-name.ts";
import type { WaitQueues } from "./queues/wait-queues.ts";
import type { PermitHolders } from "./turns/permit-holders.ts";

interface RunContext extends ReservationContext {
  readonly jobs: OpenJobs;
  readonly queues: WaitQueues;
  readonly permitHolders: PermitHolders;
}

/** Returns the reservation with the result of the work as its `value`. */
export async function runJob(
  context: RunContext,
  job: Job,
  granted: Reservation,
  work: Work<unknown> | undefined,
) {
  const { jobs, queues, permitHolders } = context;
  const { waiter, options, lost } = job;
  const reservation = new JobReservation(context, granted, lost);
  jobs.addReservation(granted.id, job, reservation);

  // The jobs in its queues may be waiting for its permits. With `retry: false`, it has never been in a wait queue.
  const blocksItsQueues = options.retry !== false && holdsPermits(granted);
  if (blocksItsQueues) permitHolders.add(waiter.queueNames);

  try {
    if (granted.delayMs > 0) await awaitSlot(context, job, granted.delayMs);
    jobs.throwIfCancelled(job);

    reservation.markStarted();
    const value = await work?.(granted, combineSignals(options.signal, lost.signal));
    return { ...granted, value };
  } finally {
    if (blocksItsQueues) {
      permitHolders.remove(waiter.queueNames);
      // Wake the next job now, so that it asks right behind the settlement, in the same round trip.
      queues.wake(waiter.queueNames.map(keyOfQueue));
    }
    await jobs.endReservation(granted.id);
  }
}

/** With `retry: false`: waits for the slot that the job has taken in a leaky bucket. */
async function awaitSlot({ jobs, timer }: RunContext, job: Job, delayMs: number): Promise<void> {
  const { sleeper } = job.waiter;
  jobs.throwIfCancelled(job);

  // The job has left its wait queues, so from now on only a cancellation wakes it.
  sleeper.clearWakeUp();
  const stopListening = wakeOnAbort(job);
  await sleeper.sleep(timer, delayMs);
  stopListening?.();
}

function combineSignals(ofCaller: AbortSignal | undefined, lost: AbortSignal): AbortSignal {
  return ofCaller === undefined ? lost : AbortSignal.any([ofCaller, lost]);
}
