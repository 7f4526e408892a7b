// Nodes write their history late, so the newest counts are too low, and a chart of them would always end in a drop.
// This estimates their final values. A step is one interval of the history, such as a minute.

import type { History } from "../../src/node/history-resources.ts";
import { toSeconds } from "../format.ts";

/** Nodes may take this long to add a request to the history. */
export const LAG_SECONDS = 20;
/** Nodes write the last requests of a step within this time after its end. */
const WRITE_SECONDS = 2;

/** A value for each visible step. It is null if it is unknown. */
export type Column = (number | null)[];

/** Replaces the counts of the steps that the nodes are still writing by estimates of their final counts. */
export function withEstimates(column: Column, { to, now, stepMs, isUnfinished }: History): Column {
  if (!isUnfinished) return column;

  const stepSeconds = stepMs / 1_000;
  const elapsedSeconds = toSeconds(now) - (toSeconds(to) - stepSeconds);
  const lastStep = column.length - 1;
  const result = [...column];

  // With steps of 60 s and a lag of 20 s, half of a step is written 50 s after its start.
  const writtenShare = (secondsSinceStart: number) =>
    (secondsSinceStart - LAG_SECONDS) / stepSeconds;

  // Just after a step has ended, the nodes are still writing that step too.
  if (elapsedSeconds < WRITE_SECONDS && lastStep > 0) {
    result[lastStep - 1] = estimateStep(
      result,
      lastStep - 1,
      writtenShare(stepSeconds + elapsedSeconds),
    );
  }
  result[lastStep] = estimateStep(result, lastStep, writtenShare(elapsedSeconds));
  return result;
}

/**
 * Scales the count of a partly written step to a whole step, so that steady traffic is a level line. Scaling stops at
 * the count of the previous step, because a short burst would otherwise become a peak that never happened.
 */
function estimateStep(column: Column, step: number, writtenShare: number) {
  const count = column[step] ?? null;
  if (count === null) return null;

  const previous = column[step - 1] ?? 0;
  const scaled = writtenShare > 0 ? count / writtenShare : Infinity;
  return Math.max(count, Math.min(previous, scaled));
}
