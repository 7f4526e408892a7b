// Stores keep a sliding window as the two counters of counters.ts, and add its spans. Tidegate 0.1 knows only the
// counters, and drops the spans when it writes a key. So a key without spans is converted from its counters, and both
// versions can share it. Lua twin: stored-spans.lua.

import type { State } from "../state/state.ts";
import { countOf, startOfCount } from "../window-count.ts";
import type { SlidingWindowLimit } from "./arithmetic.ts";
import { previousCountOf, startOfWindow } from "./counters.ts";
import { createSpan, unitsUpTo, type WindowSpan } from "./window-span.ts";

/** The start of a clock-aligned window, its units, and those of the window before. */
type Counters = readonly [start: number, count: number, previous: number];

/** Returns the counters whose estimate is the units in use at the key's last request. */
export function toCounters(limit: SlidingWindowLimit, spans: readonly WindowSpan[]): Counters {
  const [oldest, newest] = [spans[0], spans.at(-1)];
  if (oldest === undefined || newest === undefined) return [0, 0, 0];

  const start = startOfWindow(limit, newest.last);
  const total = spans.reduce((sum, { units }) => sum + units, 0);
  const earlier = spans.reduce((sum, span) => sum + unitsUpTo(span, start - 1), 0);

  // The estimate spreads `previous` over a whole window, while the spans cover only the end of that window.
  const stepUs = (oldest.last - oldest.first) / Math.max(oldest.steps - 1, 1);
  const coveredUs = start - Math.min(oldest.first - stepUs, newest.last - limit.windowUs);
  return [start, total - earlier, Math.round((earlier * limit.windowUs) / coveredUs)];
}

/** Returns one span for each counter, over its whole window. Units that are taken until its end join the second. */
export function fromCounters({ windowUs }: SlidingWindowLimit, counters: State): WindowSpan[] {
  const [start, count, previous] = [
    startOfCount(counters),
    countOf(counters),
    previousCountOf(counters),
  ];
  // The estimate rounds up, so the first unit of the previous window leaves only after one step.
  const previousFirst = start - windowUs + Math.floor((windowUs - 1) / previous);
  const spans = [
    createSpan(previousFirst, start - 1, previous),
    createSpan(start, start + windowUs - 1, count),
  ];
  return spans.filter(({ units }) => units > 0);
}
