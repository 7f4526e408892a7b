// Converts between the state of a limit and spans, which say how many units count until when. During an outage, a node
// continues from the spans of the store's last answer. Afterwards, it hands its own units to the store as spans, so
// that each counts only in the period in which it was served. Lua twin of chargeSpans(): stores/redis/lua/spans.lua.

import { DAY_US } from "../platform/time-units.ts";
import { chargeSpanCalendarWindow } from "./calendar-window/arithmetic.ts";
import {
  advance,
  type CompiledLimit,
  consumed,
  hasSpans,
  isPermits,
  resetAfterUs,
} from "./dispatch.ts";
import { chargeSpanFixedWindow } from "./fixed-window/arithmetic.ts";
import {
  chargeSpanSlidingLog,
  giveSinceSlidingLog,
  spansOfSlidingLog,
} from "./sliding-log/arithmetic.ts";
import {
  chargeSpanSlidingWindow,
  giveSinceSlidingWindow,
  spansOfSlidingWindow,
} from "./sliding-window/arithmetic.ts";
import type { Span } from "./span.ts";
import type { State } from "./state/state.ts";
import { chargeSpanTokenBucket } from "./token-bucket/arithmetic.ts";
import { takeCountUpTo } from "./window-count.ts";

/** The spans of one key, by limit. Those of a limit are in the order of their ends. */
export type KeySpans = readonly (readonly Span[])[];

/** Whether each unit counts for one window from its own time. */
export function isSliding(limit: CompiledLimit): boolean {
  return hasSpans(limit) || limit.algorithm === "sliding-log";
}

/** Returns the units in use, without permits. They are an estimate if the store has left out the entries. */
export function spansOf(limit: CompiledLimit, state: State): Span[] {
  switch (limit.algorithm) {
    case "concurrency":
      return [];
    case "sliding-window":
      return spansOfSlidingWindow(limit, state);
    case "sliding-log":
      return spansOfSlidingLog(limit, state);
    default:
      return [{ units: consumed(limit, state), until: state.now + resetAfterUs(limit, state) }];
  }
}

/** Returns the same spans on a clock that is `us` ahead. */
export function shiftSpans(spans: readonly Span[], us: number): Span[] {
  return spans.map(({ units, until, at }) => ({
    units,
    until: Math.round(until + us),
    ...(at !== undefined && { at: Math.round(at + us) }),
  }));
}

/**
 * Whether spans may put a limit so far into debt that its key must wait for longer than its window. A quota of a day or
 * more is billed, and so needs the true total. A shorter limit only paces its callers.
 */
export function takesDebt({ windowUs, soft }: CompiledLimit): boolean {
  return windowUs >= DAY_US && !soft;
}

/** Whether a limit only paces its callers, so that it may count a unit later than it was served. */
export function onlyPaces(limit: CompiledLimit): boolean {
  const mayBeBilled = limit.algorithm === "calendar-window" || takesDebt(limit);
  return !mayBeBilled && !limit.soft && !isPermits(limit);
}

/**
 * Advances a state, and charges the units that still count. Returns their number.
 * @param stopsAtLimit whether a limit that only paces takes no more units than it has room for.
 */
export function chargeSpans(
  limit: CompiledLimit,
  state: State,
  spans: readonly Span[],
  stopsAtLimit = false,
): number {
  advance(limit, state);

  const room = stopsAtLimit && onlyPaces(limit) ? limit.limit - consumed(limit, state) : Infinity;
  let charged = 0;
  for (const span of spans) {
    const units = Math.min(span.units, room - charged);
    if (units > 0) charged += chargeSpan(limit, state, { ...span, units });
  }
  return charged;
}

/**
 * Gives units back to a sliding limit, unless they have expired. Each span frees the oldest units from its own time on,
 * so that time may be a little early. If it freed later units, its own would stay in their place, and leave too soon.
 * Lua twin: stores/redis/lua/return-units.lua.
 */
export function giveSpans(limit: CompiledLimit, state: State, spans: readonly Span[]): void {
  for (const { units, until } of spans) {
    if (until <= state.now) continue;

    const since = until - limit.windowUs;
    if (hasSpans(limit)) giveSinceSlidingWindow(limit, state, units, since);
    else giveSinceSlidingLog(state, units, since);
  }
}

function chargeSpan(limit: CompiledLimit, state: State, span: Span): number {
  switch (limit.algorithm) {
    case "token-bucket":
    case "leaky-bucket":
      return chargeSpanTokenBucket(limit, state, span, takesDebt(limit));
    case "fixed-window":
      return chargeSpanFixedWindow(limit, state, span);
    case "sliding-window":
      if (!limit.hasCounters) return chargeSpanSlidingWindow(limit, state, span);
      // Two counters cannot place units in the past.
      return span.until > state.now ? takeCountUpTo(state, span.units) : 0;
    case "calendar-window":
      return chargeSpanCalendarWindow(limit, state, span);
    case "sliding-log":
      return chargeSpanSlidingLog(limit, state, span);
    case "concurrency":
      return 0;
  }
}
