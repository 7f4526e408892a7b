// Refunds: units given back to a token bucket while units taken later are in use. These then return earlier. A receipt
// for them must include that, or giving them back would free units of other requests. So receipts hold a place on a
// separate timeline, which refunds do not move: the place of an instant is the instant plus all refunds so far. Lua
// twin: refunds.lua.

/** The refunds to one limit of a key. */
export interface Refunds {
  /** Microseconds of all refunds whose place has passed, or whose places are no longer kept. */
  passed: number;
  /** The other refunds: their places on the timeline, ascending, and their sizes in microseconds. */
  places: number[];
  sizes: number[];
}

/** Maximum number of refunds with a place. Beyond it, the two nearest are merged. */
const MAX_REFUNDS = 64;

export function createRefunds(): Refunds {
  return { passed: 0, places: [], sizes: [] };
}

export function totalOf({ passed, sizes }: Refunds): number {
  return sizes.reduce((sum, size) => sum + size, passed);
}

/** Returns the current place of an instant. */
export function placeOf(refunds: Refunds, instant: number): number {
  return instant + totalOf(refunds);
}

/** Returns the place of the instant at which all units will have returned, including those just taken. */
export function placeTaken(refunds: Refunds, instant: number): number {
  const place = placeOf(refunds, instant);
  const last = refunds.places.at(-1);
  // After a step back of the clock, a reset or a changed rate, all units return earlier than the refunds assume.
  if (last !== undefined && last > place)
    Object.assign(refunds, createRefunds(), { passed: totalOf(refunds) });
  return place;
}

/** Returns the current instant of a place, or an earlier one. */
export function instantOf({ passed, places, sizes }: Refunds, place: number): number {
  let instant = place - passed;
  for (let index = 0; index < places.length && places[index]! <= place; index += 1) {
    instant -= sizes[index]!;
  }
  return instant;
}

/** Adds a refund of `size` microseconds. Units behind its place return earlier by this time. */
export function addRefund(refunds: Refunds, place: number, size: number, now: number): void {
  if (size <= 0) return;
  const { places, sizes } = refunds;
  const after = places.findIndex((other) => other > place);
  const index = after === -1 ? places.length : after;
  places.splice(index, 0, place);
  sizes.splice(index, 0, size);
  // All units before these refunds have returned.
  while (places.length > 0 && places[0]! - refunds.passed - sizes[0]! <= now) {
    refunds.passed += sizes[0]!;
    places.shift();
    sizes.shift();
  }
  if (places.length > MAX_REFUNDS) joinNearest(refunds);
}

/**
 * Merges the two nearest refunds at the place of the first. Units between them then seem to return too early.
 */
function joinNearest({ places, sizes }: Refunds): void {
  let nearest = 1;
  for (let index = 2; index < places.length; index += 1) {
    const distance = places[index]! - places[index - 1]!;
    if (distance < places[nearest]! - places[nearest - 1]!) nearest = index;
  }
  sizes[nearest - 1]! += sizes[nearest]!;
  places.splice(nearest, 1);
  sizes.splice(nearest, 1);
}
