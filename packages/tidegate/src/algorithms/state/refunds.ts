// Keeps the receipts of a token bucket valid while other requests give units back. Lua twin: refunds.lua.
//
// Units return to a bucket in the order in which they were taken. A receipt records by when its units will have
// returned, so that only the rest can be given back. But a refund lets all units behind it return earlier.
//
// Example: at 1/s, A and then B take 5 units each at the time 0. Those of A return by 5 s, and those of B by 10 s. If A
// gives its units back at once, those of B return by 5 s. A refund of B at 6 s must then free nothing: any units in use
// belong to other requests.
//
// So a receipt holds a "position" instead of an instant: the instant plus the sizes of all refunds so far. The "size"
// of a refund is the time in which its units would have returned. Refunds do not move positions. In the example, A's
// refund has the position 5 s and the size 5 s. B keeps the position 10 s, and instantOf() subtracts the refunds before
// it, which gives 5 s. All numbers are microseconds.

/** The refunds to one limit of a key. */
export interface Refunds {
  /** The total size of the refunds that count for every receipt, so that their positions are no longer needed. */
  passed: number;
  /** The other refunds, in ascending order of their positions. `sizes[i]` belongs to `positions[i]`. */
  positions: number[];
  sizes: number[];
}

/** Maximum number of refunds with a position. Beyond it, the two nearest are merged. */
const MAX_REFUNDS = 64;

export function createRefunds(passed = 0): Refunds {
  return { passed, positions: [], sizes: [] };
}

export function totalOf({ passed, sizes }: Refunds): number {
  return sizes.reduce((sum, size) => sum + size, passed);
}

/** Returns the current position of an instant. */
export function positionOf(refunds: Refunds, instant: number): number {
  return instant + totalOf(refunds);
}

/**
 * Call this after units were taken. It drops the positions of earlier refunds if they are out of date.
 * @param fullAt the instant at which the bucket is full again.
 * @returns the position for the receipt of these units.
 */
export function recordTake(refunds: Refunds, fullAt: number): number {
  const position = positionOf(refunds, fullAt);

  // The newest units normally lie behind all refunds. If not, the clock was stepped back, the key was reset, or its
  // rate has changed. The old positions then mean nothing, and only the total is kept.
  const last = refunds.positions.at(-1);
  if (last !== undefined && last > position) {
    refunds.passed = totalOf(refunds);
    refunds.positions = [];
    refunds.sizes = [];
  }
  return position;
}

/** Returns the current instant of a position. If refunds were merged, it may be too early, but never too late. */
export function instantOf({ passed, positions, sizes }: Refunds, position: number): number {
  let instant = position - passed;
  for (let index = 0; index < positions.length && positions[index]! <= position; index += 1) {
    instant -= sizes[index]!;
  }
  return instant;
}

/** Records a refund of `size` microseconds. Units behind its position return earlier by this time. */
export function addRefund(refunds: Refunds, position: number, size: number, now: number): void {
  if (size <= 0) return;

  const { positions, sizes } = refunds;
  const firstBehind = positions.findIndex((other) => other > position);
  const index = firstBehind === -1 ? positions.length : firstBehind;
  positions.splice(index, 0, position);
  sizes.splice(index, 0, size);

  compactPassed(refunds, now);
  if (positions.length > MAX_REFUNDS) mergeNearest(refunds);
}

/** Once all units before a refund have returned, it counts for every receipt that matters, and joins `passed`. */
function compactPassed(refunds: Refunds, now: number): void {
  const { positions, sizes } = refunds;
  while (positions.length > 0 && positions[0]! - refunds.passed - sizes[0]! <= now) {
    refunds.passed += sizes[0]!;
    positions.shift();
    sizes.shift();
  }
}

/**
 * Merges the two nearest refunds at the position of the first. Units between them then seem to return too early, so
 * their receipts give back too little, which is the safe side.
 */
function mergeNearest({ positions, sizes }: Refunds): void {
  const gapBefore = (index: number) => positions[index]! - positions[index - 1]!;
  let second = 1;
  for (let index = 2; index < positions.length; index += 1) {
    if (gapBefore(index) < gapBefore(second)) second = index;
  }

  sizes[second - 1]! += sizes[second]!;
  positions.splice(second, 1);
  sizes.splice(second, 1);
}
