// Puts the states of keys that come from a peer or a saved file into the store.
//
// Traffic goes on during a state transfer, so the sender and this node may have different versions of a key's
// registers, the running totals of each node. Each state therefore names the totals that it includes, and we correct it
// by the differences. If a state is "47, including A: 2" and we have A: 3, we store 48. The store then has exactly the
// units of our own registers, beside those whose registers the sender has already removed (compacted).

import { shiftCalendarWindow } from "../../../algorithms/calendar-window/arithmetic.ts";
import { followClock } from "../../../algorithms/clock-step.ts";
import { type CompiledLimit, windowEnd, windowStart } from "../../../algorithms/dispatch.ts";
import { MAX_LIMITS } from "../../../algorithms/limits.ts";
import { mapLimits, type State } from "../../../algorithms/state/state.ts";
import { moveCount, startOfCount } from "../../../algorithms/window-count.ts";
import { isWindow } from "../counts/availability.ts";
import { type Register, registersOf } from "../counts/counted-key.ts";
import { type Cut, type Total, unitsAfter } from "../counts/cut.ts";
import { type KeyCount, raiseTo, stateOfCount } from "../counts/key-counts.ts";
import type { NodeContext } from "../counts/node-context.ts";
import {
  addRemoteUnits,
  assignToWindows,
  type Charge,
  chargeOfPresent,
  createRemoteUnits,
  type Moment,
  type RemoteUnits,
} from "../counts/remote-units.ts";
import type { ReceivedMessage, Replica } from "../replication/replica.ts";
import { emptyCount, type KeyState } from "../wire/state-page.ts";

export interface ApplyOptions {
  readonly replica: Replica;
  /** The message with the states. Its digest shows which writes the sender had. */
  readonly sender: Pick<ReceivedMessage, "digest" | "versions">;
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

/** The values that all states of one call share. */
interface Batch extends ApplyOptions {
  readonly context: NodeContext;
  readonly moment: Moment;
  /** Reused for each charge. */
  readonly buffer: RemoteUnits;
}

/** One of our registers, and the total of it that the sender had counted; undefined if it never had the register. */
interface RegisterPair {
  readonly ours: Register;
  readonly theirs: Total | undefined;
}

/** The counts in `states` are modified. */
export function applyStates(
  context: NodeContext,
  states: readonly KeyState[],
  options: ApplyOptions,
): Differences {
  const { store, steady } = context;
  const now = store.now();
  const moment = { now, steadyNow: steady() };
  const batch = { ...options, context, moment, buffer: createRemoteUnits(MAX_LIMITS) };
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

    const corrected = correctCount(state, theirCount, batch);
    if (options.replaces || ourCount === undefined) {
      store.counts.set(policy, key, corrected, now);
    } else {
      const difference = raiseTo(ourCount.limits, stateOfCount(ourCount, now), corrected);
      differences.hasHigher ||= difference > 0;
      differences.hasLower ||= difference < 0;
    }
  }
  return differences;
}

/** Converts the sender's count of a key from its registers to ours. The result may be that count, modified. */
function correctCount(state: KeyState, theirCount: KeyCount, batch: Batch): KeyCount {
  const record = batch.context.keys.find(state.policy, state.key);
  const ownUnpublished = record?.active?.unpublished ?? 0;
  const pairs = registersOf(record).map((ours): RegisterPair => {
    return { ours, theirs: findIncludedTotal(ours, state, batch) };
  });

  // Only the units after the cut, the totals that all resets of the key have cleared, count.
  const cut = record === undefined ? undefined : batch.context.keys.resets.cutOf(record);
  const unitsOf = ({ node }: Register, total: Total | undefined) => {
    return total === undefined ? 0 : unitsAfter(cut, node.instance, total);
  };

  if (pairs.some(lacksOurReset)) {
    // The sender's count has units that a reset has cleared. So start from 0, and add our registers.
    const totals = pairs.map(({ ours }) => ({ source: ours, units: unitsOf(ours, ours) }));
    return chargeAll(
      emptyCount(theirCount.limits),
      [...totals, chargeOfPresent(ownUnpublished)],
      batch,
    );
  }

  const corrections = pairs.map(({ ours, theirs }) => {
    return { source: ours, units: unitsOf(ours, ours) - unitsOf(ours, theirs) };
  });
  const outsideRegisters = ownUnpublished - sumUnitsStillToCome(state, cut, batch);
  return chargeAll(theirCount, [...corrections, chargeOfPresent(outsideRegisters)], batch);
}

/** Whether our register has a reset that the sender's count does not include yet. */
function lacksOurReset({ ours: { reset }, theirs }: RegisterPair): boolean {
  return reset !== undefined && reset.version > (theirs?.version ?? 0);
}

/** Adds charges to a count in place, and returns it. */
function chargeAll(count: KeyCount, charges: Charge[], { moment, buffer }: Batch): KeyCount {
  // Refunds come last, because a count stops at 0.
  charges.sort((first, second) => second.units - first.units);
  for (const { source, units } of charges) {
    if (units === 0) continue;

    const byWindow = assignToWindows(count.limits, source, units, moment, buffer);
    addRemoteUnits(count.limits, stateOfCount(count, moment.now), byWindow);
  }
  return count;
}

/** Returns the total of one of our registers that a state includes; undefined if the sender never had the register. */
function findIncludedTotal(
  register: Register,
  state: KeyState,
  { sender }: Batch,
): Total | undefined {
  const { instance } = register.node;
  const listed = state.registers.find(({ id, node }) => {
    return id === register.id && sender.digest[node]?.instance === instance;
  });
  if (listed !== undefined) return listed;

  // If the sender had the register but lists it no more, it has compacted it. Its count then includes all of it.
  const wasCompacted = register.id <= (sender.versions.get(instance) ?? 0);
  return wasCompacted ? register : undefined;
}

/** Returns the units of a state that will reach us later in registers. They are subtracted, so that they count once. */
function sumUnitsStillToCome(
  state: KeyState,
  cut: Cut | undefined,
  { sender, replica }: Batch,
): number {
  let units = state.unpublished;
  for (const included of state.registers) {
    const instance = sender.digest[included.node]?.instance ?? "";
    if (included.id > replica.versionOf(instance)) {
      units += unitsAfter(cut, instance, included);
    }
  }
  return units;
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

function moveWindow(limit: CompiledLimit, state: State, aheadUs: number): void {
  const middle = Math.floor((startOfCount(state) + windowEnd(limit, state)) / 2) + aheadUs;
  moveCount(state, windowStart(limit, middle));
  if (limit.algorithm === "calendar-window") {
    shiftCalendarWindow(limit, state, aheadUs);
  }
}
