// Holds: the units of a key that are held, and may come back. A node has one for its lease, and reservations that end
// at about the same time share one. So a key needs no list of its reservations. Lua twin: stores/redis/lua/holds.lua.

import { type CompiledLimit, isPermits } from "./dispatch.ts";
import { mapLimits, type State } from "./state.ts";
import { startOfCount } from "./window-count.ts";

/** All instants are in microseconds. */
export interface KeyHold {
  /** A tally holds no units: it counts denials, see certain-excess.ts. */
  readonly kind: "lease" | "reservation" | "tally";
  /** The node with the lease, or the name of the tally. Empty for reservations. */
  readonly name: string;
  /** Units that the node has requested, or the total of the tally. */
  readonly want: number;
  readonly held: number;
  /** When the node made its request. For reservations: see latestStart(). */
  readonly at: number;
  /** When the units count as spent. */
  readonly until: number;
}

export type HeldUnits = Pick<KeyHold, "at" | "held" | "until">;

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
    const isOwn = hold.kind === "reservation" && hold.at === at && hold.until === until;
    if (isOwn) held += hold.held;
    return !isOwn && hold.until > now;
  });
  if (held > 0 && kept.length < MAX_HOLDS)
    kept.push({ kind: "reservation", name: "", want: 0, held, at, until });
  return kept;
}

/** Returns the units that are held. @param since leaves out those of windows that ended before. */
export function heldOf(holds: readonly HeldUnits[], now: number, since = 0) {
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
