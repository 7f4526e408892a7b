// Carries the units of a count to a limit with another rule, with their age:
// docs/decisions/0129-carried-units-keep-their-age.md. Lua twin: lua/carried-units.lua.

import { entriesOf } from "./add-counts.ts";
import { advance, type CompiledLimit, consumed, isPermits, windowEnd } from "./dispatch.ts";
import type { EntryLog } from "./entry-log.ts";
import { type LimitCount, stateOfCount, usedOf } from "./extras.ts";
import { startsOnRequest } from "./fixed-window/arithmetic.ts";
import { takeSlidingLog } from "./sliding-log/arithmetic.ts";
import type { State } from "./state.ts";
import { type BucketLimit, raiseTokenBucket } from "./token-bucket/arithmetic.ts";
import { MAX_COUNT } from "./window-count.ts";

/** Units that count as taken at `time`, and that end at `until` under their old limit. */
interface Batch {
  units: number;
  time: number;
  readonly until: number;
}

/** The units that were taken between two instants, the oldest first. */
interface Span {
  readonly from: number;
  readonly to: number;
  readonly batches: Batch[];
}

/** Units that return evenly are carried in this many batches at most. */
const MAX_BATCHES = 32;

/**
 * Raises a state to the units of another count. Units that it already has are not counted twice.
 *
 * Only a log has the times of its units, so there are two steps. First, each unit counts from the earliest time at
 * which it can have been taken. That denies nobody falsely, but would forget units that are younger. So the units then
 * count until their old end, as far as the old limit would deny a request too.
 * @param hasThird whether the limit has a count under a third rule, to which all units must be passed on.
 */
export function carryUnits(
  count: LimitCount,
  limit: CompiledLimit,
  state: State,
  hasThird: boolean,
): void {
  const { now } = state;
  const used = usedOf(count, now);
  if (used === 0 || isPermits(limit)) return;
  advance(limit, state);
  const old = count.limit;
  const numbers = count.numbers.slice();
  const isBucket = "unitsMax" in old;
  if (old.algorithm !== "sliding-log" && old.algorithm !== "calendar-window")
    advance(old, stateOfCount({ ...count, numbers }, now));
  const capacity = isBucket ? Math.floor(numbers[1]! / old.units) : old.limit;
  const spans = readSpans({ ...count, numbers }, { used, capacity, maxSpread: limit.limit, now });
  // A window that began with the oldest unit of an estimate would end at once, and forget the units taken in it.
  if (startsOnRequest(limit) && old.algorithm === "sliding-window" && numbers[1]! > 0)
    spans.shift();
  if (!(startsOnRequest(limit) && isBucket)) raiseBySpans(limit, state, spans, MAX_COUNT);
  if (old.algorithm === "sliding-log") return;

  const isAligned = Number.isFinite(windowEnd(limit, state)) && !startsOnRequest(limit);
  // A window that lasts as long as the bucket takes to fill can have seen all its units.
  const coversBucket =
    isBucket && isAligned && lifeUsOf(limit, state, 0) >= Math.floor(capacity * unitUsOf(old));
  // The old limit had room for this many units more than the new one.
  const spare = coversBucket || hasThird ? 0 : Math.max(capacity - limit.limit, 0);
  if (isBucket && "unitsMax" in limit) {
    const level = Math.min(used, (numbers[0]! - now) / unitUsOf(old));
    raiseBucket(limit, state, unitUsOf(limit) < unitUsOf(old) ? level - spare : level);
    return;
  }
  let left = Math.max(used - spare, 0);
  const lifeUs = isBucket && isAligned ? 0 : lifeUsOf(limit, state, left);
  for (const batch of spans.flatMap(({ batches }) => batches)) {
    batch.units = Math.min(batch.units, left);
    const until = isBucket && startsOnRequest(limit) ? numbers[0]! : batch.until;
    batch.time = Math.min(Math.max(batch.time, until - lifeUs), now);
    left -= batch.units;
  }
  raiseBySpans(limit, state, spans, used - spare - consumed(limit, state));
}

export const unitUsOf = ({ periodUs, units }: BucketLimit) => periodUs / units;

/** Returns the units in use, with their fraction. */
export function levelOf(limit: BucketLimit, { numbers, at, now }: State): number {
  return Math.max(numbers[at]! - now, 0) / unitUsOf(limit);
}

/** Returns for how long a limit counts `units` at most. */
function lifeUsOf(limit: CompiledLimit, state: State, units: number): number {
  if ("unitsMax" in limit) return Math.ceil(units * unitUsOf(limit));
  if (limit.algorithm === "calendar-window")
    return windowEnd(limit, state) - state.numbers[state.at]!;
  return limit.algorithm === "sliding-window" ? 2 * limit.windowUs : limit.windowUs;
}

/** Returns the units in use, each at the earliest time at which it can have been taken. A sliding window estimates. */
function readSpans(
  count: LimitCount,
  { used, capacity, maxSpread, now }: Record<"used" | "capacity" | "maxSpread" | "now", number>,
): Span[] {
  const { limit } = count;
  const [start = 0, taken = 0, third = 0, , earlier = 0, earlierEnd = 0] = count.numbers;
  const spans: Span[] = [];
  const open = (from: number, to = Number.POSITIVE_INFINITY) =>
    spans.push({ from: Math.min(from, now), to, batches: [] });
  const add = (units: number, time: number, lifeUs: number) => {
    if (units > 0 && time + lifeUs > now)
      spans.at(-1)!.batches.push({ units, time: Math.min(time, now), until: time + lifeUs });
  };
  const spread = (units: number, from: number, lengthUs: number, lifeUs: number) => {
    const size = Math.ceil(units / MAX_BATCHES);
    for (let done = 0; done < units; done += size)
      add(Math.min(size, units - done), from + Math.floor((done * lengthUs) / units), lifeUs);
  };
  const { windowUs } = limit;
  if ("unitsMax" in limit) {
    const fillUs = Math.ceil(capacity * unitUsOf(limit));
    const firstEnd = Math.max(start - Math.ceil((used - 1) * unitUsOf(limit)), now + 1);
    open(now - fillUs);
    spread(used, firstEnd - fillUs, used * unitUsOf(limit), fillUs);
  } else if (limit.algorithm === "sliding-log") {
    for (const [time, units] of entriesOf(stateOfCount(count, now))) {
      open(time, time);
      add(units, time, windowUs);
    }
  } else if (limit.algorithm === "sliding-window") {
    for (const from of [start - windowUs, start]) {
      const units = from === start ? taken : third;
      const lengthUs = Math.min(Math.max(now - from, 0), windowUs);
      open(from, from + windowUs - 1);
      // An estimate must not put the key into debt, so units beyond the new limit get the earliest time.
      add(units - maxSpread, from, windowUs);
      spread(Math.min(units, maxSpread), from, lengthUs, windowUs);
    }
  } else {
    const lengthUs = limit.algorithm === "calendar-window" ? third - start : windowUs;
    const first = earlier > 0 ? Math.min(earlierEnd - lengthUs, start) : start;
    open(first);
    add(earlier, first, earlierEnd - first);
    add(taken - earlier, start, lengthUs);
  }
  return spans;
}

/** @param maxAdded keeps a sliding window from counting a unit in both of its windows. */
function raiseBySpans(
  limit: CompiledLimit,
  state: State,
  spans: readonly Span[],
  maxAdded: number,
): void {
  const { numbers, at, now } = state;
  const batches = spans.flatMap((span) => span.batches);
  if (limit.algorithm === "sliding-log") {
    for (const span of spans) raiseLog(state, span, now - limit.windowUs);
  } else if ("unitsMax" in limit) {
    let [level, since] = [0, 0];
    for (const { units, time } of batches.reverse()) {
      since += units;
      level = Math.max(level, since - (now - time) / unitUsOf(limit));
    }
    raiseBucket(limit, state, level);
  } else {
    const first = batches.find(({ units, time }) => units > 0 && time > now - limit.windowUs);
    const isNew = startsOnRequest(limit) && numbers[at + 1] === 0;
    const start = isNew && first ? first.time : Math.min(numbers[at]!, now);
    const present = unitsSince(batches, start);
    if (isNew) numbers[at] = start;
    const added = Math.max(Math.min(present - numbers[at + 1]!, maxAdded), 0);
    numbers[at + 1]! += added;
    if (limit.algorithm !== "sliding-window") return;
    // The previous window counts only in part. Scale the units that are still in use, so that none is lost.
    const inUse =
      numbers[at + 2] === 0 ? unitsSince(batches, now - limit.windowUs + 1) - present : 0;
    const scaled = Math.floor((inUse * limit.windowUs) / (start + limit.windowUs - now));
    const previous = Math.max(unitsSince(batches, start - limit.windowUs) - present, scaled);
    numbers[at + 2]! += Math.max(Math.min(previous - numbers[at + 2]!, maxAdded - added), 0);
  }
}

function unitsSince(batches: readonly Batch[], from: number): number {
  return batches.reduce((sum, { units, time }) => (time >= from ? sum + units : sum), 0);
}

/** Adds the newest units of a span that the log lacks. A log with a later entry has had all of them. */
function raiseLog(state: State, { from, to, batches }: Span, expired: number): void {
  if (state.numbers[state.at + 1]! > to) return;
  const log = state.entries![state.index] as EntryLog;
  let known = 0;
  for (let index = log.size - 1; index >= 0 && log.timeAt(index) >= from; index -= 1)
    known += log.unitsAt(index);
  for (const { units, time } of batches) {
    if (time <= expired) continue;
    if (units > known) takeSlidingLog(state, units - known, time);
    known = Math.max(known - units, 0);
  }
}

/** A partly returned unit stays so. If it were rounded up, alternating rates would lose their refill. */
export function raiseBucket(limit: BucketLimit, state: State, level: number): void {
  const { numbers, at, now } = state;
  const units = Math.min(level, limit.unitsMax);
  if (units * unitUsOf(limit) <= Math.max(numbers[at]! - now, 0)) return;
  raiseTokenBucket(limit, state, Math.ceil(units));
  numbers[at]! -= Math.floor((Math.ceil(units) - units) * unitUsOf(limit) + 0.5);
}
