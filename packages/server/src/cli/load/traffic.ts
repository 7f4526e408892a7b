// Sends requests at a steady rate, however long the answers take (an open loop). If the service stalls, requests become
// overdue and their latency shows the stall. A client that waits for answers before it sends would hide it.

import type { Timers } from "../../base/timers.ts";

/** How much to send, and how fast. */
export interface TrafficPlan {
  /** Requests per second. */
  readonly rate: number;
  readonly requests: number;
  /** Sending ends after this time, even if requests are left. */
  readonly durationMs: number;
  /** Most requests in flight. Others wait until one of them is answered. */
  readonly concurrency: number;
}

/** Traffic that is running. */
export interface LoadTraffic {
  /** Resolves when all requests are sent and answered, or after `stop`. */
  readonly ended: Promise<void>;
  /** Requests sent so far. */
  readonly sent: number;
  /** Time spent on sending so far, in milliseconds. */
  readonly sendingMs: number;
  /** Ends the traffic without waiting for requests in flight. */
  stop(): void;
}

const TICK_MS = 1;
/** Timers are up to this late without any stall. A request that is no later counts from when it is sent. */
const TIMER_LATENESS_MS = 2;

/**
 * Starts sending.
 * @param send sends a request and resolves when it is answered. It must not reject. Latency counts from `dueMs`.
 */
export function startTraffic(
  { rate, requests, durationMs, concurrency }: TrafficPlan,
  timers: Pick<Timers, "now" | "after">,
  send: (dueMs: number) => Promise<void>,
): LoadTraffic {
  const startedMs = timers.now();
  const { promise: ended, resolve: end } = Promise.withResolvers<void>();
  let sent = 0;
  let sendingMs = 0;
  let inFlight = 0;
  let isOver = false;
  let cancel = () => {};
  const stop = () => {
    isOver = true;
    cancel();
    end();
  };
  const sendDue = (latenessMs: number) => {
    const nowMs = timers.now();
    if (!isOver) sendingMs = Math.min(nowMs - startedMs, durationMs);
    while (!isOver && inFlight < concurrency) {
      const dueMs = startedMs + (sent * 1_000) / rate;
      if (dueMs > nowMs) break;
      sent += 1;
      inFlight += 1;
      isOver = sent === requests;
      send(nowMs - dueMs > latenessMs ? dueMs : nowMs).then(() => {
        inFlight -= 1;
        sendDue(0);
      });
    }
    isOver ||= nowMs - startedMs >= durationMs;
    if (isOver && inFlight === 0) stop();
  };
  const tick = () => {
    cancel = timers.after(TICK_MS, tick);
    sendDue(TIMER_LATENESS_MS);
  };
  tick();
  return {
    ended,
    stop,
    get sent() {
      return sent;
    },
    get sendingMs() {
      return sendingMs;
    },
  };
}
