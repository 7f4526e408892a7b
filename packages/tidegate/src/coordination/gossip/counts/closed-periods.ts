// Keeps the closed periods of a key in step with the other nodes. Each node closes them in its own store, from the
// units that it has received by then. These functions add the rest, and return the key's new metadata.

import {
  addToEndedPeriod,
  standsFor,
} from "../../../algorithms/calendar-window/periods/late-units.ts";
import { addPeriod, decodeRecord } from "../../../algorithms/calendar-window/periods/record.ts";
import {
  listWindows,
  recordOf,
  startOfPeriod,
  withRecord,
} from "../../../algorithms/calendar-window/periods/windows.ts";
import type { CompiledLimit } from "../../../algorithms/dispatch.ts";
import type { KeyMetadata } from "../../../algorithms/state/metadata.ts";
import type { State } from "../../../algorithms/state/state.ts";
import { startOfCount } from "../../../algorithms/window-count.ts";

type Limits = readonly CompiledLimit[];

/** @param unitsByLimit the units that a peer has allowed in the window before the current one. */
export function addToEndedPeriods(
  limits: Limits,
  keyState: State,
  unitsByLimit: ArrayLike<number>,
): KeyMetadata {
  const record = recordOf(keyState);
  const windows = listWindows(limits, keyState, record.open);
  for (const window of windows) {
    const units = unitsByLimit[window.state.index]!;
    if (units !== 0)
      addToEndedPeriod(record, window, { units, at: startOfCount(window.state) - 1 });
  }
  return withRecord(keyState, record, windows);
}

/**
 * Corrects the periods that the last reset has closed. A node resets a key when it receives a peer's reset, so it may
 * have counted later units by then, and may still receive earlier ones.
 */
export function addToResetPeriods(limits: Limits, keyState: State, units: number): KeyMetadata {
  const record = recordOf(keyState);
  const windows = listWindows(limits, keyState, record.open);
  for (const window of windows) {
    const { limit, state, terms } = window;
    const period = record.closed.findLast(
      ({ name, end, closedBy }) =>
        closedBy === "reset" && name === terms.name && end >= startOfCount(state),
    );
    if (period !== undefined) {
      period.used += units;
    } else if (units > 0) {
      const dates = { start: startOfPeriod(window), end: keyState.now };
      addPeriod(record, { ...terms, ...dates, rule: limit.rule, used: units, closedBy: "reset" });
      window.open = { ...window.open, since: keyState.now };
    }
  }
  return withRecord(keyState, record, windows);
}

/**
 * Completes the key's record from that of another node. It takes only the periods of past windows, because the units
 * of the current ones may still be in this node's count.
 */
export function mergePeriods(limits: Limits, keyState: State, otherRecord: string): KeyMetadata {
  const record = recordOf(keyState);
  const windows = listWindows(limits, keyState, record.open);
  const known = [...record.closed];

  for (const other of decodeRecord(otherRecord, keyState.now).closed) {
    const isOfCurrentWindow = windows.some(
      (window) => standsFor(other, window) && other.end > startOfCount(window.state),
    );
    if (isOfCurrentWindow) continue;

    // The name of a limit is unknown in a total of an earlier version.
    const overlapping = known.filter(
      ({ rule, start, end }) => rule === other.rule && start < other.end && other.start < end,
    );
    if (overlapping.length === 0) addPeriod(record, other);
    for (const period of overlapping) {
      const hasSameDates = period.start === other.start && period.end === other.end;
      if (hasSameDates && period.name === other.name)
        period.used = Math.max(period.used, other.used);
    }
  }
  return withRecord(keyState, record, windows);
}
