// A register, the running total of one node for one key, also records in which windows its units were allowed. This
// file stores those counts compactly: as objects, they would double the size of a register.

/** The units that one node allowed in the present window of a limit, and in the window before. */
export interface WindowCount {
  /** Start of the present window by this node's steady clock. Messages contain its age, so clocks need not agree. */
  readonly startedAt: number;
  /** May be ALL_UNITS. */
  readonly present: number;
  readonly before: number;
}

/**
 * A value of `present` which means that the register's whole total is in the present window. That is the usual case,
 * and without the exact number, many registers can share one array.
 */
export const ALL_UNITS = Number.POSITIVE_INFINITY;

/** `startedAt`, `present` and `before` of the first window, then those of the second, and so on. */
export type PackedWindows = readonly number[];

const NUMBERS_PER_WINDOW = 3;

export const NO_WINDOWS: readonly never[] = [];

/** The number of recent arrays that a packer keeps for sharing. */
const MAX_SHARED = 8;

/** Ages in messages are rounded and delayed, so two starts that are this close count as the same. */
const SAME_START_US = 2_000;

/** Packs the windows of one node's registers. */
export class WindowPacker {
  /** Arrays in which every window has ALL_UNITS, the newest first. */
  #shared: PackedWindows[] = [];

  /** The result may be shared with other registers. */
  pack(windows: readonly WindowCount[]): PackedWindows {
    if (windows.length === 0) return NO_WINDOWS;

    const packed = flatten(windows);
    const canShare = windows.every(({ present }) => present === ALL_UNITS);
    if (!canShare) return packed;

    for (const shared of this.#shared) {
      if (hasSameStarts(shared, windows)) return shared;
    }
    this.#shared = [packed, ...this.#shared.slice(0, MAX_SHARED - 1)];
    return packed;
  }
}

export function unpackWindows(packed: PackedWindows): readonly WindowCount[] {
  if (packed.length === 0) return NO_WINDOWS;

  const windows = new Array<WindowCount>(countWindows(packed));
  for (let index = 0; index < windows.length; index += 1) {
    const at = NUMBERS_PER_WINDOW * index;
    windows[index] = { startedAt: packed[at]!, present: packed[at + 1]!, before: packed[at + 2]! };
  }
  return windows;
}

export function countWindows(packed: PackedWindows): number {
  return packed.length / NUMBERS_PER_WINDOW;
}

function flatten(windows: readonly WindowCount[]): PackedWindows {
  // An array that grows by push() would reserve spare room.
  const packed = new Array<number>(NUMBERS_PER_WINDOW * windows.length);
  let at = 0;
  for (const { startedAt, present, before } of windows) {
    packed[at] = startedAt;
    packed[at + 1] = present;
    packed[at + 2] = before;
    at += NUMBERS_PER_WINDOW;
  }
  return packed;
}

/** Compares no counts: if all units are in the present window, the one before has none. */
function hasSameStarts(packed: PackedWindows, windows: readonly WindowCount[]): boolean {
  if (countWindows(packed) !== windows.length) return false;

  return windows.every(({ startedAt }, index) => {
    return Math.abs(startedAt - packed[NUMBERS_PER_WINDOW * index]!) < SAME_START_US;
  });
}
