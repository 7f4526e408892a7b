import { systemTimers } from "tidegate-control/base";
import { printable } from "../base/words.ts";
import type { Output } from "./context.ts";

const DELAY_MS = 2_000;
const EVERY_MS = 200;
const CLEAR_LINE = "\r\x1b[K";

/** `done` is a share from 0 to 1, or an amount such as "5 MB" if the total is unknown. */
export type ReportProgress = (step: string, done: number | string) => void;

/** Shows the progress of long work in one line of a terminal, and removes that line afterwards. */
export async function withProgress<Result>(
  stderr: Output,
  work: (report: ReportProgress) => Result | Promise<Result>,
): Promise<Result> {
  let dueMs = systemTimers.now() + DELAY_MS;
  let isShown = false;
  try {
    return await work((step, done) => {
      if (!stderr.isTTY || systemTimers.now() < dueMs) return;
      dueMs = systemTimers.now() + EVERY_MS;
      isShown = true;
      const amount = typeof done === "string" ? done : `${Math.floor(100 * done)} %`;
      stderr.write(`${CLEAR_LINE}  ${printable(step)}: ${amount}`);
    });
  } finally {
    if (isShown) stderr.write(CLEAR_LINE);
  }
}
