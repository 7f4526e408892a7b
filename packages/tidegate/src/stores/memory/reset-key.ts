// The reset of a key in memory: it clears one limit, or all of them. Lua twin: redis/lua/reset-key.lua.
//
// A calendar window with `keepPrevious` also has the total of its previous period, such as last month's usage. That
// total survives a reset, unless the command has `previous: true`. A reset closes the current periods, and keeps all
// closed ones.

import {
  clearCalendarWindow,
  keptForPrevious,
} from "../../algorithms/calendar-window/arithmetic.ts";
import { closeForReset } from "../../algorithms/calendar-window/periods/close.ts";
import { type CompiledLimit, createEntries } from "../../algorithms/dispatch.ts";
import { freshState } from "../../algorithms/state/key-state.ts";
import { endOf, metadataOf, NO_METADATA, stateOfCount } from "../../algorithms/state/metadata.ts";
import { mapLimits, type State, stateOfLimit } from "../../algorithms/state/state.ts";
import type { Policy } from "../../policy/policy.ts";
import { MAX_RECORD_MS } from "../../policy/policy-settings.ts";
import type { ResetCommand } from "../../ports/store.ts";
import { advanceState, type KeySteps } from "./key-steps.ts";
import { stateAt } from "./tables/policy-tables.ts";

export function resetKey(steps: KeySteps, command: ResetCommand, now: number): void {
  closePeriods(steps, command, now);
  if (command.only === undefined) {
    resetAllLimits(steps, command, now);
  } else {
    resetOneLimit(steps, command, command.only, now);
  }
}

function closePeriods(steps: KeySteps, { part, only }: ResetCommand, now: number): void {
  const location = steps.space.findAndConvert(part.policy, part.key, now);
  if (!location?.table.mayHavePeriods) return;

  location.table.changePeriods(location.slot, now, (limits, keyState) =>
    closeForReset(limits, keyState, only),
  );
}

function resetOneLimit(steps: KeySteps, command: ResetCommand, index: number, now: number): void {
  const { policy, key } = command.part;
  const location = steps.space.findAndConvert(policy, key, now);
  if (location === undefined) return;

  const keyState = stateAt(location, now);
  const { previous: clearsPreviousTotal } = command;
  const clear = clearsPreviousTotal ? clearEverything : clearCurrentPeriod;
  clear(policy.limits[index]!, stateOfLimit(policy.limits, keyState, index));

  advanceState(policy, keyState);
  location.table.recountBytes(location.slot);
}

function resetAllLimits(steps: KeySteps, command: ResetCommand, now: number): void {
  const { part, previous: clearsPreviousTotals } = command;
  const { policy, key } = part;
  const location = steps.space.findAndConvert(policy, key, now);
  if (location !== undefined) {
    const copy = steps.space.read(policy, key, now);
    const totals = clearsPreviousTotals ? undefined : reduceToPreviousTotals(policy, copy);
    const rest = withPeriodsOf(policy, copy, totals);

    steps.space.remove(policy, key);
    if (rest !== undefined) steps.space.insert(policy, key, rest);
  }

  recordReset(steps, command, now);
}

/** Adds the closed periods of a key to the state that a reset leaves, which may be none. */
function withPeriodsOf(policy: Policy, old: State, rest: State | undefined): State | undefined {
  const { periods, periodsUntil } = metadataOf(old);
  if (periods === "") return rest;

  const state = rest ?? freshState(policy.limits, old.now);
  advanceState(policy, state);
  return { ...state, metadata: { ...metadataOf(state), periods, periodsUntil } };
}

/**
 * Units taken before a reset must not be given back after it. So the key's ledger, which keeps its history beside the
 * counts, remembers the reset for as long as a reservation can last. It forgets the held units and tallied denials.
 */
function recordReset(steps: KeySteps, { part }: ResetCommand, now: number): void {
  const ledger = { ...steps.ledgers.open(part, now), resetAt: now, holds: [], tallies: [] };
  const maxReservationUs = 1_000 * MAX_RECORD_MS;
  steps.ledgers.keep(ledger, maxReservationUs, now);
}

/** Clears a copy of a key's state except for its previous totals. Returns undefined if it has none. */
function reduceToPreviousTotals(policy: Policy, copy: State): State | undefined {
  const metadata = metadataOf(copy);
  const inactive = keepInactiveTotals(metadata.inactive, copy.now);

  mapLimits(policy.limits, copy, clearCurrentPeriod);
  const hasTotalByLimit = mapLimits(policy.limits, copy, hasPreviousTotal);
  if (!hasTotalByLimit.includes(true) && inactive.length === 0) return undefined;

  // The key still remembers the plan or limits that it chose, because `usage` needs them to read the totals.
  advanceState(policy, copy);
  const inactiveUntil = Math.max(0, ...inactive.map(endOf));
  return {
    ...copy,
    metadata: { ...NO_METADATA, choice: metadata.choice, inactive, inactiveUntil },
  };
}

type InactiveCounts = ReturnType<typeof metadataOf>["inactive"];

/** A key also has counts of limits that are no longer in force. Returns cleared copies of those with a total. */
function keepInactiveTotals(counts: InactiveCounts, now: number) {
  const kept = [];
  for (const count of counts) {
    const cleared = { ...count, numbers: count.numbers.slice(), entries: undefined };
    const state = stateOfCount(cleared, now);
    clearCurrentPeriod(cleared.limit, state);
    if (hasPreviousTotal(cleared.limit, state)) kept.push(cleared);
  }
  return kept;
}

/** Clears a limit, except for its previous total if it has one. */
function clearCurrentPeriod(limit: CompiledLimit, state: State): void {
  if (limit.keepsPrevious) clearCalendarWindow(state);
  if (!hasPreviousTotal(limit, state)) clearEverything(limit, state);
}

function hasPreviousTotal(limit: CompiledLimit, state: State): boolean {
  return keptForPrevious(limit, state) > 0;
}

export function clearEverything(limit: CompiledLimit, state: State): void {
  state.numbers.fill(0, state.at, state.at + limit.width);
  if (state.entries) state.entries[state.index] = createEntries(limit);
}
