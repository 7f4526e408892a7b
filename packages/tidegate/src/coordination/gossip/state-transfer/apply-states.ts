// Puts the states of keys that come from a peer or a saved file into the store. A state is a key's exact count on the
// sender. It is converted to our clock, corrected for the traffic since (see count-corrector.ts), and then stored.

import { shiftCalendarWindow } from "../../../algorithms/calendar-window/arithmetic.ts";
import { followClock } from "../../../algorithms/clock-step.ts";
import { sameRules } from "../../../algorithms/compare-limits.ts";
import { type CompiledLimit, windowEnd, windowStart } from "../../../algorithms/dispatch.ts";
import { mapLimits, type State } from "../../../algorithms/state/state.ts";
import { moveCount, startOfCount } from "../../../algorithms/window-count.ts";
import { isWindow } from "../counts/availability.ts";
import { CountedKey } from "../counts/counted-key.ts";
import { type KeyCount, raiseTo, stateOfCount } from "../counts/key-counts.ts";
import type { NodeContext } from "../counts/node-context.ts";
import { emptyCount } from "../wire/count-format.ts";
import type { KeyState } from "../wire/state-page.ts";
import { CountCorrector, type CountCorrectorOptions } from "./count-corrector.ts";

export interface ApplyOptions extends CountCorrectorOptions {
  /** Whether the states replace ours. Otherwise each key gets the higher of the two counts. */
  readonly replaces: boolean;
  /** How far our wall clock is ahead of the sender's. */
  readonly clockOffsetUs: number;
}

/** Whether some state was higher than ours, and whether some was lower. States that replace ours are not compared. */
export interface Differences {
  readonly hasHigher: boolean;
  readonly hasLower: boolean;
}

/** The counts in `states` are modified. */
export function applyStates(
  context: NodeContext,
  states: readonly KeyState[],
  options: ApplyOptions,
): Differences {
  const { store, steady } = context;
  const now = store.now();
  const corrector = new CountCorrector(context, options, { now, steadyNow: steady() });
  const differences = { hasHigher: false, hasLower: false };

  for (const state of states) {
    const { policy, key } = state;
    if (state.count !== undefined && options.clockOffsetUs !== 0) {
      shiftTimes(state.count, options.clockOffsetUs);
    }

    // A key that is unused on the sender counts as empty, under our limits.
    const ourCount = store.counts.get(policy, key, now);
    const theirCount = state.count ?? (ourCount ? emptyCount(ourCount.limits) : undefined);
    if (theirCount === undefined) continue;

    const corrected = corrector.correct(state, theirCount);
    if (options.replaces || ourCount === undefined) {
      store.counts.set(policy, key, corrected, now);
    } else {
      const target = prepareToMerge(context, state, { ours: ourCount, theirs: corrected });
      const difference = raiseTo(target.limits, stateOfCount(target, now), corrected);
      differences.hasHigher ||= difference > 0;
      differences.hasLower ||= difference < 0;
    }
  }
  return differences;
}

/**
 * Returns the count to raise. Ours may still be stored under earlier limits. If theirs has other ones, we first convert
 * ours to the key's present limits, or we would raise a count that no longer applies.
 */
function prepareToMerge(
  { store, policyOf }: NodeContext,
  { policy, key }: KeyState,
  { ours, theirs }: { readonly ours: KeyCount; readonly theirs: KeyCount },
): KeyCount {
  if (sameRules(ours.limits, theirs.limits)) return ours;

  const present = policyOf(new CountedKey(policy, key));
  const state = present && store.stateOf(present, { name: key, slot: 0 });
  return present && state ? { limits: present.limits, numbers: state.numbers, at: state.at } : ours;
}

/** Converts a count to a clock that is `aheadUs` ahead. A window becomes the one that began nearest its start. */
function shiftTimes(count: KeyCount, aheadUs: number): void {
  mapLimits(count.limits, stateOfCount(count, 0), (limit, state) => {
    if (!isWindow(limit)) {
      followClock(limit, state, { us: aheadUs, from: 0, undoneTo: 0 });
    } else if (Math.abs(aheadUs) > limit.windowUs / 2) {
      moveWindow(limit, state, aheadUs);
    }
  });
}

/** Finds the new window by the middle of the old one, so that a small error in the offset changes nothing. */
function moveWindow(limit: CompiledLimit, state: State, aheadUs: number): void {
  const middle = Math.floor((startOfCount(state) + windowEnd(limit, state)) / 2) + aheadUs;
  moveCount(state, windowStart(limit, middle));
  if (limit.algorithm === "calendar-window") {
    shiftCalendarWindow(limit, state, aheadUs);
  }
}
