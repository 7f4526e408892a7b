// Measures the time in which this process was due to run, but did not: the evidence that the machine is busy.

import { every } from "./timers.ts";

const BEAT_MS = 1;
/** A timer fires this late on an idle machine too. */
const SLACK_MS = 1;

export interface StallWatch {
  /** Returns the milliseconds of all stalls so far. */
  totalMs(): number;
  stop(): void;
}

/** Adds up the delays of a fast timer. Processor time of this process is no stall, so slow code gets no excuse. */
export function watchStalls(
  timers = { now: () => performance.now(), every },
  processorMs = usedProcessorMs,
): StallWatch {
  const readIdleMs = () => timers.now() - processorMs();
  let lastMs = readIdleMs();
  let stalledMs = 0;
  const totalMs = () => {
    const idleMs = readIdleMs();
    const lateMs = idleMs - lastMs - BEAT_MS;
    if (lateMs > SLACK_MS) stalledMs += lateMs;
    lastMs = idleMs;
    return stalledMs;
  };
  return { totalMs, stop: timers.every(BEAT_MS, totalMs) };
}

function usedProcessorMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1_000;
}
