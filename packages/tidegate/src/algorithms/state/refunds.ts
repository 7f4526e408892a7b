// Refunds: units given back to a token bucket while units taken later are in use. These then return earlier. A receipt
// for them must include that, or giving them back would free units of other requests. So receipts hold a position on a
// separate timeline, which refunds do not move: the position of an instant is the instant plus all refunds so far. Lua
// twin: refunds.lua.

/** The refunds to one limit of a key. */
export interface Refunds {
  /** Microseconds of all refunds whose position has passed, or whose positions are no longer kept. */
  passed: number;
  /** The other refunds: their positions on the timeline, ascending, and their sizes in microseconds. */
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

/** Returns the position of the instant at which all units will have returned, including those just taken. */
export function positionTaken(refunds: Refunds, instant: number): number {
  const position = positionOf(refunds, instant);
  const last = refunds.positions.at(-1);
  // After a step back of the clock, a reset or a changed rate, all units return earlier than the refunds assume.
  if (last !== undefined && last > position)
    Object.assign(refunds, createRefunds(totalOf(refunds)));
  return position;
}

/** Returns the current instant of a position, or an earlier one. */
export function instantOf({ passed, positions, sizes }: Refunds, position: number): number {
  let instant = position - passed;
  for (let index = 0; index < positions.length && positions[index]! <= position; index += 1) {
    instant -= sizes[index]!;
  }
  return instant;
}

/** Adds a refund of `size` microseconds. Units behind its position return earlier by this time. */
export function addRefund(refunds: Refunds, position: number, size: number, now: number): void {
  if (size <= 0) return;
  const { positions, sizes } = refunds;
  const after = positions.findIndex((other) => other > position);
  const index = after === -1 ? positions.length : after;
  positions.splice(index, 0, position);
  sizes.splice(index, 0, size);
  // All units before these refunds have returned.
  while (positions.length > 0 && positions[0]! - refunds.passed - sizes[0]! <= now) {
    refunds.passed += sizes[0]!;
    positions.shift();
    sizes.shift();
  }
  if (positions.length > MAX_REFUNDS) joinNearest(refunds);
}

/**
 * Merges the two nearest refunds at the position of the first. Units between them then seem to return too early.
 */
function joinNearest({ positions, sizes }: Refunds): void {
  let nearest = 1;
  for (let index = 2; index < positions.length; index += 1) {
    const distance = positions[index]! - positions[index - 1]!;
    if (distance < positions[nearest]! - positions[nearest - 1]!) nearest = index;
  }
  sizes[nearest - 1]! += sizes[nearest]!;
  positions.splice(nearest, 1);
  sizes.splice(nearest, 1);
}
