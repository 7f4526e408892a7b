// The store's answer for a sliding window or log has only a total, and the times of its oldest and its newest unit.
// That does not show when the units will leave: a burst may lie at either end. So a node notes how much the total has
// grown in each twentieth of the window in which it had answers.
//
// For example, the answers had a total of 90 at 12:00:01, and of 91 at 12:00:50. Under a window of a minute, 90 units
// then leave at 12:01:01. The units of other nodes are dated by the answer that first shows them.

import { type CompiledLimit, consumed, resetAfterUs } from "../../../algorithms/dispatch.ts";
import {
  createSpan,
  cutSpan,
  timeOfUnit,
  type WindowSpan,
} from "../../../algorithms/sliding-window/window-span.ts";
import type { Span } from "../../../algorithms/span.ts";
import { isSliding, spansOf } from "../../../algorithms/spans.ts";
import type { State } from "../../../algorithms/state/state.ts";

const PARTS = 20;

/** Returns for how long answers can be noted as one; Infinity if the numbers of these limits tell all. */
export function findStepUs(limits: readonly CompiledLimit[]): number {
  return Math.min(...limits.filter(isSliding).map(({ windowUs }) => windowUs / PARTS));
}

/** Returns when the units of a key's first answer were taken, the oldest first, as if they had come evenly. */
export function guessTimes(limit: CompiledLimit, state: State): WindowSpan[] {
  return spansOf(limit, state)
    .filter(({ units }) => units > 0)
    .map(({ units, until }) => createSpan(until - limit.windowUs, until - limit.windowUs, units));
}

/**
 * Brings the times of an earlier answer up to a later one. It changes them in place, because a quiet key needs this
 * for each of its answers.
 * @param stepStart the time of the first answer after the earlier one.
 */
export function updateTimes(
  limit: CompiledLimit,
  state: State,
  times: WindowSpan[],
  stepStart: number,
): void {
  const expired = state.now - limit.windowUs;
  while (times[0] !== undefined && times[0].last <= expired) times.shift();
  if (times[0] !== undefined && times[0].first <= expired) times[0] = cutSpan(times[0], expired, 0);

  let growth = consumed(limit, state);
  for (const { units } of times) growth -= units;
  if (growth <= 0) {
    removeOldest(times, -growth);
    return;
  }

  const last = expired + resetAfterUs(limit, state);
  const newest = times.at(-1);
  if (newest === undefined || PARTS * (last - newest.first) >= limit.windowUs) {
    times.push(createSpan(Math.min(stepStart, last), last, growth));
  } else {
    const units = newest.units + growth;
    times[times.length - 1] = createSpan(newest.first, Math.max(newest.last, last), units);
  }
}

/** The units of one step are taken to have come evenly. */
export function toSpans({ windowUs }: CompiledLimit, times: readonly WindowSpan[]): Span[] {
  return times.flatMap((span) => {
    const pieces = span.first === span.last ? 1 : Math.min(span.units, PARTS);
    const unitsIn = (count: number) => Math.round((span.units * count) / pieces);
    return Array.from({ length: pieces }, (_, index) => ({
      units: unitsIn(index + 1) - unitsIn(index),
      until: timeOfUnit(span, unitsIn(index + 1)) + windowUs,
    }));
  });
}

function removeOldest(times: WindowSpan[], units: number): void {
  let left = units;
  while (times[0] !== undefined && times[0].units <= left) left -= times.shift()!.units;

  const oldest = times[0];
  if (oldest && left > 0) times[0] = createSpan(oldest.first, oldest.last, oldest.units - left);
}
