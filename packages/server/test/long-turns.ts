import { systemTimers, type Timers } from "../src/base/timers.ts";

/** Returns timers on virtual time. A turn adds `turnMs` if `afterTurn` waits for it. Tests may add to `nowMs`. */
export function timersWithTurnsOf(turnMs: number) {
  const waiting: (() => void)[] = [];
  const timers = {
    ...systemTimers,
    nowMs: 0,
    turns: 0,
    now: (): number => timers.nowMs,
    afterTurn(work: () => void): void {
      if (waiting.push(work) > 1) return;
      setImmediate(() => {
        timers.turns += 1;
        timers.nowMs += turnMs;
        for (const one of waiting.splice(0)) setImmediate(one);
      });
    },
  };
  return timers satisfies Timers;
}
