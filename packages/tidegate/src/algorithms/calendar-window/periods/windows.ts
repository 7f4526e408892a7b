// A view of the limits of a key that keep their periods, on which the other files of this folder work. Lua twin:
// windows.lua.

import type { CompiledLimit } from "../../dispatch.ts";
import { splitChoice } from "../../state/choice.ts";
import { type KeyMetadata, metadataOf } from "../../state/metadata.ts";
import { type State, stateOfLimit } from "../../state/state.ts";
import { storedIdOf } from "../../state/stored-rules.ts";
import { startOfCount } from "../../window-count.ts";
import type { CalendarWindowLimit } from "../arithmetic.ts";
import { calendarEndOf, earlierEndOf, ownUnitsOf } from "../window-state.ts";
import {
  decodeRecord,
  encodeRecord,
  keptUntil,
  type OpenPeriod,
  type PeriodRecord,
  WHOLE_WINDOW,
} from "./record.ts";
import { keepsPeriods } from "./retention.ts";
import { decodeTerms, type Terms, unknownTerms } from "./terms.ts";

/** One limit of a key, with its current period. */
export interface Window {
  readonly limit: CompiledLimit & CalendarWindowLimit;
  /** Its `index` is that of the limit among all limits of the key. */
  readonly state: State;
  readonly terms: Terms;
  open: OpenPeriod;
}

export function recordOf(keyState: State): PeriodRecord {
  return decodeRecord(metadataOf(keyState).periods, keyState.now);
}

export function listWindows(
  limits: readonly CompiledLimit[],
  keyState: State,
  open: readonly OpenPeriod[] = [],
): Window[] {
  const allTerms = decodeTerms(splitChoice(metadataOf(keyState).choice).terms);
  const windows: Window[] = [];
  for (const [index, limit] of limits.entries()) {
    if (!keepsPeriods(limit)) continue;

    windows.push({
      limit,
      state: stateOfLimit(limits, keyState, index),
      terms: allTerms[windows.length] ?? unknownTerms(storedIdOf(limit)),
      open: open[windows.length] ?? WHOLE_WINDOW,
    });
  }
  return windows;
}

/** Returns the instant at which the current period began. */
export function startOfPeriod({ state, open }: Window): number {
  return Math.max(startOfCount(state), open.since);
}

/** Returns the units of the current period. */
export function usedInPeriod({ state, open }: Window): number {
  return ownUnitsOf(state) - open.recorded;
}

/** Returns the instant until which the units that are now in a count may be read. */
export function countKeptUntil({ limit, state }: Window): number {
  return keptUntil({ rule: limit.rule, end: Math.max(calendarEndOf(state), earlierEndOf(state)) });
}

/** Returns the key's metadata with this record, and with the open periods of these windows. */
export function withRecord(
  keyState: State,
  record: PeriodRecord,
  windows: readonly Window[],
): KeyMetadata {
  record.open = windows.map(({ open }) => open);
  // The count of an idle key can be read only together with its open period.
  const unusual = windows.filter(({ open }) => open.since !== 0 || open.recorded !== 0);
  record.until = Math.max(record.until, ...unusual.map(countKeptUntil));

  // Without a record, inactive counts would be taken for those of an earlier version; see old-totals.ts.
  const metadata = metadataOf(keyState);
  if (record.until > 0) record.until = Math.max(record.until, metadata.inactiveUntil);

  const periods = encodeRecord(record, keyState.now);
  return { ...metadata, periods, periodsUntil: periods === "" ? 0 : record.until };
}
