// Compares the wall clock at a start with the times of the last save, and decides how the saved counts are loaded.
//
// A store keeps its counts when the wall clock is set back, and when that is corrected, provided that it sees the clock
// step. It has not seen a step that happened while the service was down. So we replay that step: the counts are loaded
// at the time of their save, and then the clock steps to the present.

import { toIso } from "tidegate-control/base";

/** The readings of the wall clock that are stored with each save. */
export interface SaveTimes {
  readonly savedMs: number;
  /** The highest reading of any save. It is after `savedMs` if the wall clock was set back. */
  readonly latestMs: number;
}

/** How the store's clock differs from the wall clock. */
export interface ClockOffset {
  readonly addedToNowUs: number;
  /** A clock also reports the sum of its steps so far, in which a step back is negative. */
  readonly addedToSteppedUs: number;
}

export interface RestartPlan {
  readonly whileLoading: ClockOffset;
  readonly afterLoading: ClockOffset;
  /** The period for which the service seems to have been down. */
  readonly downtime: { readonly fromMs: number; readonly toMs: number };
  /** A sentence for the operator, if the clock is behind an earlier save. */
  readonly warning: string | undefined;
}

/** A clock that is behind by at most this much counts as right. */
const MAX_SKEW_MS = 5_000;

/**
 * For example, the last save was at 12:00, and the clock now shows 9:00. While loading, the time has an offset of +3 h,
 * so the store sees 12:00. Afterwards it sees 9:00, and a step of -3 h.
 */
export function planRestart(times: SaveTimes, nowMs: number): RestartPlan {
  const { latestMs } = times;
  const { loadMs, stoppedMs } = interpretRestart(times, nowMs);

  // If the last run had seen the clock step back, the new store must know that too, to recognise a correction.
  const earlierStepMs = isBehind(loadMs, latestMs) ? loadMs - latestMs : 0;
  // The store sees this step at the end of the load. It is 0 if the clock has simply run on.
  const replayedStepMs = nowMs - loadMs;

  return {
    whileLoading: { addedToNowUs: toUs(loadMs - nowMs), addedToSteppedUs: toUs(earlierStepMs) },
    afterLoading: { addedToNowUs: 0, addedToSteppedUs: toUs(earlierStepMs + replayedStepMs) },
    downtime: { fromMs: stoppedMs, toMs: nowMs },
    warning: isBehind(nowMs, latestMs) ? describeSlowClock(nowMs, latestMs) : undefined,
  };
}

interface Restart {
  /** The time that the store must see while it loads the counts. */
  readonly loadMs: number;
  /** The time at which the last run has ended. */
  readonly stoppedMs: number;
}

/** Finds out what has happened to the clock. */
function interpretRestart({ savedMs, latestMs }: SaveTimes, nowMs: number): Restart {
  // The clock was set back while the service was down: it saved at 12:00, and now it is 9:00.
  if (isBehind(nowMs, savedMs)) return { loadMs: savedMs, stoppedMs: savedMs };

  // The clock was set back in the last run, and corrected since: it saved at 12:00, then at 9:00, and now it is 12:05.
  const wasCorrected = isBehind(savedMs, latestMs) && !isBehind(nowMs, latestMs);
  if (wasCorrected) return { loadMs: savedMs, stoppedMs: latestMs };

  // The clock has simply run on.
  return { loadMs: nowMs, stoppedMs: savedMs };
}

export function isBehind(ms: number, referenceMs: number): boolean {
  return ms < referenceMs - MAX_SKEW_MS;
}

function toUs(ms: number): number {
  return 1_000 * ms;
}

function describeSlowClock(nowMs: number, latestMs: number): string {
  return (
    `the clock showed ${toIso(nowMs)} at the start, but counts were already saved at ${toIso(latestMs)}; the ` +
    "counts are kept, but windows, blocks and overrides expire by this clock; if it is wrong, correct it"
  );
}
