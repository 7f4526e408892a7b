// Goals of a load test, such as "p99=5ms" or "errors=0": each is the most that a figure may be.

import type { Latency } from "./tally.ts";

/** Figures that may have a goal: latencies in milliseconds, and counts. */
export interface Figures extends Latency {
  readonly errors: number;
  readonly denied: number;
}

/** A goal. */
export interface Goal {
  /** As it was written. */
  readonly text: string;
  readonly figure: keyof Figures;
  readonly most: number;
}

const GOAL = /^(?:(average|p50|p95|p99|max)=(\d+(?:\.\d+)?)(ms|s)|(errors|denied)=(\d+))$/;

/** The correct form, for messages. */
export const GOAL_FORM =
  "average, p50, p95, p99 or max with a duration such as p99=5ms, or errors or denied with a number such as errors=0";

/** Reads a goal. Returns undefined if the text is none. */
export function parseGoal(text: string): Goal | undefined {
  const [, latency, time, unit, count, number] = GOAL.exec(text) ?? [];
  if (latency !== undefined) {
    const most = Number(time) * (unit === "s" ? 1_000 : 1);
    return { text, figure: latency as keyof Figures, most };
  }
  return count === undefined
    ? undefined
    : { text, figure: count as keyof Figures, most: Number(number) };
}

/** Whether a goal is met. A latency without any answer meets none. */
export function isMet({ figure, most }: Goal, figures: Figures): boolean {
  return figures[figure] <= most;
}
