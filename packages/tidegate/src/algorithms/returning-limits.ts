// A limit that returns still has its own count, and lacks only the units that were taken under its replacement. If it
// took over the replacement's whole count, its own units would come back younger each time that the two alternate. Lua
// twin: lua/carried-units.lua.

import { entriesOf } from "./add-counts.ts";
import { levelOf, raiseBucket, unitUsOf } from "./carried-units.ts";
import { advance, type CompiledLimit, isPermits } from "./dispatch.ts";
import { type Arrival, type LimitCount, stateOfCount, usedOf } from "./extras.ts";
import { takeSlidingLog } from "./sliding-log/arithmetic.ts";
import type { State } from "./state.ts";

/** Units, with the earliest time at which they can have been taken. */
type Gain = [time: number, units: number];

/** Returns the present time, and the units of the bucket, window or log entry that a charge would now raise. */
export function arrive(limit: CompiledLimit, state: State): Arrival {
  const { numbers, at, now } = state;
  if (isPermits(limit)) return [now, 0];
  if ("unitsMax" in limit) return [now, levelOf(limit, state)];
  if (limit.algorithm === "sliding-log")
    return [now, numbers[at + 1] === now ? [...entriesOf(state)].at(-1)![1] : 0];
  if (limit.algorithm === "sliding-window") advance(limit, state);
  return [now, numbers[at + 1]!];
}

/**
 * Charges a limit with the units that `replacement` has gained since its arrival, and still counts. Returns false if
 * the limit may lack some of them afterwards.
 */
export function catchUp(
  replacement: LimitCount,
  arrival: Arrival,
  limit: CompiledLimit,
  state: State,
): boolean {
  const { numbers, at, now } = state;
  const [since, carried] = arrival;
  const used = usedOf(replacement, now);
  if (used === 0 || since === 0 || since > now || isPermits(limit)) return false;
  advance(limit, state);
  // Of two buckets, the faster one decides: the slower one is not charged for units that have been refilled.
  const areBuckets = "unitsMax" in limit && "unitsMax" in replacement.limit;
  const gains: Gain[] = areBuckets
    ? [[since, used - Math.ceil(carried)]]
    : readGains(replacement, arrival, now);
  for (const [time, units] of gains) {
    if (units <= 0) continue;
    if ("unitsMax" in limit) raiseBucket(limit, state, levelOf(limit, state) + units);
    else if (limit.algorithm === "sliding-log") takeSlidingLog(state, units, time);
    else if (time >= numbers[at]!) numbers[at + 1]! += units;
    else if (limit.algorithm === "sliding-window") numbers[at + 2]! += units;
  }
  return !areBuckets;
}

function readGains(count: LimitCount, [since, carried]: Arrival, now: number): Gain[] {
  const { limit } = count;
  const state = stateOfCount({ ...count, numbers: count.numbers.slice() }, now);
  if ("unitsMax" in limit) {
    // Until the carried units have returned, the bucket cannot have been full, so the difference is exact.
    const left = carried - (now - since) / unitUsOf(limit);
    return [[since, left > 0 ? Math.round(levelOf(limit, state) - left) : usedOf(count, now)]];
  }
  const gained = (time: number, units: number): Gain =>
    time <= since ? [since, units - carried] : [Math.min(time, now), units];
  if (limit.algorithm === "sliding-log") {
    return [...entriesOf(state)]
      .filter(([time]) => time >= since && time > now - limit.windowUs)
      .map(([time, units]) => gained(time, units));
  }
  if (limit.algorithm === "sliding-window") advance(limit, state);
  const [start = 0, taken = 0, previous = 0] = state.numbers;
  return limit.algorithm === "sliding-window" && start > since
    ? [gained(start - limit.windowUs, previous), gained(start, taken)]
    : [gained(start, taken)];
}
