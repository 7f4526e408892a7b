// Timers for tests of a busy event loop, in which each tick takes long.

import { systemTimers, type Timers } from "../../control/src/base/timers.ts";

/** Returns timers on virtual time. A tick adds `tickMs` if `afterTick` waits for it. Tests may add to `nowMs`. */
export function timersWithTicksOf(tickMs: number) {
  const waiting: (() => void)[] = [];
  const timers = {
    ...systemTimers,
    nowMs: 0,
    ticks: 0,
    now: (): number => timers.nowMs,
    afterTick(work: () => void): void {
      waiting.push(work);
      const isTickScheduled = waiting.length > 1;
      if (isTickScheduled) return;
      setImmediate(() => {
        timers.ticks += 1;
        timers.nowMs += tickMs;
        for (const one of waiting.splice(0)) setImmediate(one);
      });
    },
  };
  return timers satisfies Timers;
}
