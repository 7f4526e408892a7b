// Holds: the units of a key that reservations hold, and that may come back. Reservations that end at about the same
// time share one hold, so a key needs no list of its reservations. Lua twin: stores/redis/lua/holds.lua.

import { type CompiledLimit, isPermits } from "../dispatch.ts";
import { startOfCount } from "../window-count.ts";
import { mapLimits, type State } from "./state.ts";

/** All instants are in microseconds. */
export interface KeyHold {
  readonly held: number;
  /** The start of the period in which the units were taken, see latestStart(). */
  readonly at: number;
  /** When the units count as spent. */
  readonly until: number;
}

/** The hold of a reservation, and the units by which it changes. */
export interface HoldChange extends Pick<KeyHold, "at" | "held"> {
  /** When the reservation ends. Its hold ends less than one ttl later. */
  readonly ends: number;
  readonly ttlUs: number;
}

/** Maximum number of holds of a key. The units of further ones count as spent. */
export const MAX_HOLDS = 128;

/** Time to retry for a request that lacks only held units or permits, in microseconds. */
export const HELD_RETRY_US = 1_000_000;

/** Returns the holds after units of reservations were added or removed. */
export function changeHolds(
  holds: readonly KeyHold[],
  { at, ends, ttlUs, held: units }: HoldChange,
  now: number,
): KeyHold[] {
  const until = ends + ((ttlUs - (ends % ttlUs)) % ttlUs);
  let held = units;
  const kept = holds.filter((hold) => {
    const isOwn = hold.at === at && hold.until === until;
    if (isOwn) held += hold.held;
    return !isOwn && hold.until > now;
  });
  if (held > 0 && kept.length < MAX_HOLDS) kept.push({ held, at, until });
  return kept;
}

/** Returns the units that are held. @param since leaves out those of windows that ended before. */
export function heldOf(holds: readonly KeyHold[], now: number, since = 0) {
  return holds.reduce(
    (sum, hold) => sum + (hold.until > now && hold.at >= since ? hold.held : 0),
    0,
  );
}

/** Whether held units can come back to a limit. */
export function takesBack(limit: CompiledLimit): boolean {
  return !isPermits(limit) && limit.algorithm !== "leaky-bucket";
}

/** Returns the start of a limit's period; undefined if it slides or refills instead. */
export function startOf({ algorithm }: CompiledLimit, state: State): number | undefined {
  const hasPeriods = algorithm === "fixed-window" || algorithm === "calendar-window";
  return hasPeriods ? startOfCount(state) : undefined;
}

/** Returns the start of a key's newest period, or 0. Units taken since then are in the same period of each limit. */
export function latestStart(limits: readonly CompiledLimit[], keyState: State): number {
  return Math.max(...mapLimits(limits, keyState, (limit, state) => startOf(limit, state) ?? 0));
}
