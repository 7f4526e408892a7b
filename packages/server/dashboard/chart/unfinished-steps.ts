// Nodes write their history late, so the newest counts are too low, and a chart of them would always end in a drop.
// A line therefore ends before such steps. A step is one interval of the history, such as a minute.

import type { History } from "../../src/node/history-resources.ts";
import { toSeconds } from "../format.ts";

/** Nodes may take this long to add a request to the history. */
export const LAG_SECONDS = 20;
/** Nodes write the last requests of a step within this time after its end. */
const WRITE_SECONDS = 2;

/** A value for each visible step. It is null if it is unknown. */
export type Column = (number | null)[];

/** Leaves out the steps that the nodes are still writing, unless they have already reached the step before them. */
export function withoutFalseDrop(
  column: Column,
  { to, now, stepMs, isUnfinished }: History,
): Column {
  if (!isUnfinished) return column;

  // Just after a step has ended, the nodes are still writing that step too.
  const elapsedSeconds = toSeconds(now) - (toSeconds(to) - stepMs / 1_000);
  const firstUnfinished = column.length - (elapsedSeconds < WRITE_SECONDS ? 2 : 1);

  const lastFinishedCount = column[firstUnfinished - 1] ?? 0;
  const lastDrawn = column.findLastIndex(
    (count, step) =>
      step < firstUnfinished || (count ?? 0) >= Math.max(lastFinishedCount, column[step - 1] ?? 0),
  );
  return column.map((count, step) => (step <= lastDrawn ? count : null));
}
