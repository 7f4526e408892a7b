// Clears one limit of a key, or all of them. Lua twin: redis/lua/reset-key.lua.

import {
  clearCalendarWindow,
  keptForPrevious,
} from "../../algorithms/calendar-window/arithmetic.ts";
import { peek } from "../../algorithms/decide.ts";
import { type CompiledLimit, createEntries } from "../../algorithms/dispatch.ts";
import { endOf, metadataOf, NO_METADATA, stateOfCount } from "../../algorithms/state/metadata.ts";
import { mapLimits, type State, stateOfLimit } from "../../algorithms/state/state.ts";
import { MAX_RECORD_MS } from "../../policy/policy.ts";
import type { ResetCommand } from "../../ports/store.ts";
import { stateAt } from "./key-space.ts";
import type { MemoryKeys } from "./memory-keys.ts";

export function resetKey(
  keys: MemoryKeys,
  { part, only, previous }: ResetCommand,
  now: number,
): void {
  const { policy, key } = part;
  const { limits } = policy;
  const location = keys.space.find(policy, key, now);
  if (only !== undefined) {
    if (location === undefined) return;
    clearLimit(limits[only]!, stateOfLimit(limits, stateAt(location, now), only), previous);
    peek(limits, stateAt(location, now), 0);
    location.table.weigh(location.slot);
    return;
  }
  const kept = location && !previous && keepPrevious(limits, keys.space.read(policy, key, now));
  keys.space.remove(policy, key);
  if (kept) keys.space.insert(policy, key, kept);
  const ledger = keys.ledgers.open(part, now);
  keys.ledgers.remember(
    { ...ledger, resetAt: now, holds: [], tallies: [] },
    1_000 * MAX_RECORD_MS,
    now,
  );
}

/** Returns whether the limit still has a previous total. */
function clearLimit(limit: CompiledLimit, state: State, previous = false): boolean {
  if (limit.keepsPrevious && !previous) {
    clearCalendarWindow(state);
    if (keptForPrevious(limit, state) > 0) return true;
  }
  state.numbers.fill(0, state.at, state.at + limit.width);
  if (state.entries) state.entries[state.index] = createEntries(limit);
  return false;
}

/** Reduces a state to its previous totals, and the choice under which `usage` reads them. Undefined if it has none. */
function keepPrevious(limits: readonly CompiledLimit[], state: State): State | undefined {
  const { choice, inactive: all } = metadataOf(state);
  const inactive = all
    .map((count) => ({ ...count, numbers: count.numbers.slice(), entries: undefined }))
    .filter((count) => clearLimit(count.limit, stateOfCount(count, state.now)));
  if (!mapLimits(limits, state, clearLimit).includes(true) && inactive.length === 0)
    return undefined;
  peek(limits, state, 0);
  const inactiveUntil = Math.max(0, ...inactive.map(endOf));
  return { ...state, metadata: { ...NO_METADATA, choice, inactive, inactiveUntil } };
}
