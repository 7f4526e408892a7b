// A *draft* has the facts of a current period that its count and the key's last check lack: larger terms that it has
// had, and units and refunds for periods that are final. Most periods need none. Lua twin: drafts.lua.
//
// It is in the record under the id of its limit, and with an end in the future, so that no reader shows it yet.

import type { CompiledLimit } from "../../dispatch.ts";
import { type KeyMetadata, metadataOf } from "../../state/metadata.ts";
import type { State } from "../../state/state.ts";
import { storedIdOf } from "../../state/stored-rules.ts";
import { calendarEndOf } from "../window-state.ts";
import { addPeriod, type PeriodRecord, type StoredPeriod } from "./record.ts";
import { unknownTerms } from "./terms.ts";
import {
  listWindows,
  recordOf,
  startOfPeriod,
  usedInPeriod,
  type Window,
  withRecord,
} from "./windows.ts";

export function findDraft(
  record: PeriodRecord,
  { limit, state }: Window,
): StoredPeriod | undefined {
  const id = storedIdOf(limit);
  return record.closed.find(
    ({ name, rule, end }) => name === id && rule === limit.rule && end === calendarEndOf(state),
  );
}

/** Returns the units of final periods that only the draft of a window bills. */
export function findLateUnits(record: PeriodRecord, window: Window): number {
  return Math.max(findDraft(record, window)?.used ?? 0, 0);
}

/** Returns the draft of a window, to change it. */
export function openDraft(record: PeriodRecord, window: Window): StoredPeriod {
  const { limit, state } = window;
  const known = findDraft(record, window);
  if (known !== undefined) return known;

  const dates = { start: startOfPeriod(window), end: calendarEndOf(state) };
  const terms = unknownTerms(storedIdOf(limit));
  const draft: StoredPeriod = { ...terms, ...dates, rule: limit.rule, used: 0, closedBy: "end" };
  addPeriod(record, draft);
  return draft;
}

/** Copies the terms of a window to its draft, unless that has larger ones. */
export function draftTerms(record: PeriodRecord, window: Window): void {
  const { plan, size, granted } = window.terms;
  const draft = openDraft(record, window);
  if (size >= draft.size) Object.assign(draft, { plan, size, granted });
}

/**
 * Returns the key's metadata with the choice of `limits`. Periods in use keep their terms if those are larger.
 * @param taken the units that the counts have got under the new choice already.
 */
export function changeChoice(
  limits: readonly CompiledLimit[],
  keyState: State,
  { choice, taken }: { readonly choice: string; readonly taken: number },
): KeyMetadata {
  const record = recordOf(keyState);
  const windows = listWindows(limits, keyState, record.open);

  // Without units, the terms may be those of an earlier period.
  const shrinking = windows.filter(
    (window) => window.terms.size > window.limit.limit && usedInPeriod(window) > taken,
  );
  if (shrinking.length === 0) return { ...metadataOf(keyState), choice };

  for (const window of shrinking) draftTerms(record, window);
  return { ...withRecord(keyState, record, windows), choice };
}
