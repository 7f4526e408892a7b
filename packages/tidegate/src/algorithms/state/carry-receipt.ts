// Converts a receipt if the limits of its key have changed between a reservation and its settlement. Lua twin:
// lua/receipts.lua.

import { movedMark } from "../calendar-window/earlier-units.ts";
import { hasSamePace, keptCounts } from "../compare-limits.ts";
import type { CompiledLimit } from "../dispatch.ts";
import { type Receipt, TAKEN_LAST } from "./receipts.ts";

/** Converts a receipt from the limits `before` to `after`. Only a limit that has kept its count gets units back. */
export function carryReceipt(
  before: readonly CompiledLimit[],
  { cost, units, marks }: Receipt,
  after: readonly CompiledLimit[],
): Receipt {
  // By limit of `after`: the index in `before` whose count it keeps, or -1.
  const kept = keptCounts(before, after);
  return {
    cost,
    units: kept.map((from) => units[from] ?? 0),
    marks: kept.map((from, index) =>
      from < 0 ? 0 : carryMark(before[from]!, marks[from]!, after[index]!),
    ),
  };
}

function carryMark(old: CompiledLimit, mark: number, limit: CompiledLimit): number {
  // The mark of a bucket is the instant by which its units return, so it is void at another rate.
  if (!hasSamePace(old, limit)) return TAKEN_LAST;

  const isMovedCalendar = limit.algorithm === "calendar-window" && old.rule !== limit.rule;
  return isMovedCalendar ? movedMark(mark) : mark;
}
