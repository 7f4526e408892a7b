// Tracks in which windows this node has allowed the units of a key, so that its peers can count them in the same ones.
//
// A key has a single running total, `units`. A window is two marks on that total: `base` is its value at the start of
// the present window, and `baseBefore` at the start of the one before. So a check adds to only one number.
//
//   0 ─── older ─── baseBefore ─── previous window ─── base ─── present window ─── units
//
// The total is that of the key's present register, its record for the peers. A mark is below 0 if its window began
// during an earlier register, or if refunds have taken the total below 0.

import { type CompiledLimit, windowStart } from "../../../algorithms/dispatch.ts";
import type { Policy } from "../../../policy/policy.ts";
import type { OwnWindow } from "../counts/active-key.ts";
import { isWindow } from "../counts/availability.ts";
import type { ActiveKey, Register } from "../counts/counted-key.ts";
import { findLimit } from "../counts/limit-ids.ts";
import type { NodeContext } from "../counts/node-context.ts";
import type { Moment } from "../counts/remote-units.ts";
import { ALL_UNITS, type WindowCount } from "../counts/window-counts.ts";

/** A window that starts within this many lengths of another is the next one. It is not 1, because months vary. */
const MAX_LENGTHS_TO_NEXT_WINDOW = 1.5;

/** Moves the marks of a key to the present windows, and creates those that it lacks. Call it before each request. */
export function startWindows(context: NodeContext, key: ActiveKey, policy: Policy): void {
  const now = context.wall();
  // Buckets have no entry in `key.windows`, so it has its own index.
  let windowIndex = 0;
  for (const limit of policy.limits) {
    if (!isWindow(limit)) continue;

    const start = windowStart(limit, now);
    if (windowIndex === key.windows.length) {
      const { lastRegister } = key;
      const window =
        resumeWindow(context, lastRegister, policy, limit) ??
        createWindow(start, lastRegister?.units ?? 0);
      // An array that grows by push() would reserve spare room.
      key.windows = key.windows.concat(window);
    }
    advanceWindow(key.windows[windowIndex]!, limit, start, key.units);
    windowIndex += 1;
  }
}

/** Makes the next `startWindows()` begin afresh. */
export function dropWindows(key: ActiveKey): void {
  key.windows = [];
}

/** Keeps the count of each window at 0 or more. A refund of other nodes' units would hide later units of this one. */
export function clampWindows({ units, windows }: ActiveKey): void {
  for (const window of windows) {
    // Both marks move down, so that the count of the previous window stays.
    const unitsBelowZero = Math.max(window.base - units, 0);
    window.baseBefore -= unitsBelowZero;
    window.base = Math.min(window.base, units);
  }
}

/**
 * Lowers the running total of a key together with its marks, so that the count of each window stays. With a total of 12
 * and the marks 9 and 4, an `amount` of 10 leaves 2, and the marks -1 and -6. The windows still have 3 and 5 units.
 */
export function rebase(key: ActiveKey, amount: number): void {
  key.units -= amount;
  for (const window of key.windows) {
    window.base -= amount;
    window.baseBefore -= amount;
  }
}

/** Converts the marks of a window to the counts that peers get. */
export function reportWindow(window: OwnWindow, units: number, moment: Moment): WindowCount {
  const { start, base, baseBefore } = window;
  // Usually the whole register is from the present window, so that case has a short form.
  const coversWholeRegister = base <= 0;
  const isPreviousEmpty = base === baseBefore;
  const hasAllUnits = coversWholeRegister && isPreviousEmpty;
  return {
    startedAt: moment.steadyNow - (moment.now - start),
    present: hasAllUnits ? ALL_UNITS : units - base,
    before: base - baseBefore,
  };
}

function advanceWindow(
  window: OwnWindow,
  limit: CompiledLimit,
  start: number,
  units: number,
): void {
  const wasClockSetBack = window.start - start > limit.windowUs;
  if (wasClockSetBack) {
    // Keep the counts and move the window, as the store does.
    window.start = start;
  } else if (start > window.start) {
    const isNextWindow = start - window.start < MAX_LENGTHS_TO_NEXT_WINDOW * limit.windowUs;
    window.baseBefore = isNextWindow ? window.base : units;
    window.base = units;
    window.start = start;
  }
}

/** Units beyond the `published` ones are assumed to belong to the new window. */
function createWindow(start: number, published: number): OwnWindow {
  return { start, base: published, baseBefore: published };
}

/** The inverse of `reportWindow()`, for a key that is used again: recovers the marks from its last report, if any. */
function resumeWindow(
  { wall, steady }: NodeContext,
  register: Register | undefined,
  { limits }: Policy,
  limit: CompiledLimit,
): OwnWindow | undefined {
  if (register === undefined) return undefined;
  const reported =
    register.windows[findLimit(register.terms.ids, "windows", limits, limits.indexOf(limit))];
  if (reported === undefined) return undefined;

  const { units } = register;
  // ALL_UNITS means that the window began with the register, at 0. But its count must not be negative.
  const base = reported.present === ALL_UNITS ? Math.min(units, 0) : units - reported.present;
  // The reported start is not exact, so find the window by its middle.
  const middle = wall() - (steady() - reported.startedAt) + limit.windowUs / 2;
  return {
    start: windowStart(limit, Math.floor(middle)),
    base,
    baseBefore: base - reported.before,
  };
}
