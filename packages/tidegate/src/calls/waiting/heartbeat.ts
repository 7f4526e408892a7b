// Keeps the wait queues of schedule() moving in a Cloudflare Worker. A timer for each waiting job solves two problems:
//
// - The runtime ends a request as "hung" if it only waits for another request, without a timer of its own.
// - The runtime may cancel a request without running any more of its code. Its job would then block the queue for
//   ever, so the jobs behind it remove it once its heartbeat has stopped.

import type { Clock } from "../../ports/clock.ts";
import type { Timer } from "../../ports/timer.ts";
import type { Waiter } from "./queues/wait-queue.ts";
import type { WaitQueues } from "./queues/wait-queues.ts";

const HEARTBEAT_MS = 1_000;
/** A job that has been silent for this long counts as cancelled. */
const MAX_SILENCE_US = 3_000_000;

/** Starts the heartbeat of a waiter, and returns a function that stops it. */
export function startHeartbeat(
  waiter: Waiter,
  { queues, timer, clock }: { queues: WaitQueues; timer: Timer; clock: Clock },
): () => void {
  let cancelNextBeat: () => void;

  function beat(): void {
    const nowUs = clock.now();
    waiter.sleeper.recordHeartbeat(nowUs);
    removeCancelledAhead(waiter, queues, nowUs);
    cancelNextBeat = timer.after(HEARTBEAT_MS, beat);
  }

  beat();
  return () => cancelNextBeat();
}

function removeCancelledAhead(waiter: Waiter, queues: WaitQueues, nowUs: number): void {
  let head = queues.findOlderHead(waiter);
  while (head !== undefined && nowUs - head.sleeper.lastHeartbeatUs >= MAX_SILENCE_US) {
    queues.leave(head);
    head = queues.findOlderHead(waiter);
  }
}
