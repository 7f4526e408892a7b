// A caller that gets no answer to a reservation settles it blindly, and that settlement may reach the store first. It
// then leaves a *tombstone* in place of the reservation's record, which decides what becomes of the late take:
//
//   "cancelled"   the work has not run, so the take is denied
//   "released"    the work has run, so the take is charged its estimate, but holds no units and no permit
//
// Only a take with a generated id heeds a tombstone. If the application has chosen the id, the take may be a retry that
// is meant to succeed. Lua twin: redis/lua/tombstones.lua.

import { MINUTE_US } from "../platform/time-units.ts";
import type { HeldCommand, TakeCommand } from "../ports/store.ts";

/** Databases store these strings, in place of the identity of a request. */
export type Tombstone = "cancelled" | "released";

/** A take that arrives later than this after its settlement stays charged. */
export const TOMBSTONE_TTL_US = 5 * MINUTE_US;

/** The wait in the denial of a cancelled take. It is short, because that denial says nothing about the key. */
export const CANCELLED_WAIT_US = 1_000;

/** Returns the tombstone that a settlement leaves if it finds nothing. */
export function chooseTombstone({ parts }: HeldCommand): Tombstone {
  return parts.every(({ used }) => used === 0) ? "cancelled" : "released";
}

/** @param identity the field `asked` of a record. */
export function isTombstone(identity: string): identity is Tombstone {
  return identity === "cancelled" || identity === "released";
}

/** Returns the id under which a take must look for a tombstone; undefined if it heeds none. */
export function tombstoneIdOf({ isOnce, record, permit }: TakeCommand): string | undefined {
  return isOnce ? (record?.id ?? permit) : undefined;
}
