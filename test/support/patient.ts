// Keeps timeouts out of tests that are about a store's decisions. A busy machine may respond late, and the failure
// policy would then decide in place of the store. patient() gives policies the longest timeout, 1 s. No option allows
// more, so extendTimeouts() patches the places in the library that measure that second.

import type { PolicyOptions } from "tidegate";
import { STEPS, type Timer } from "../../packages/tidegate/src/ports/timer.ts";
import { systemTimer } from "../../packages/tidegate/src/runtime/system.ts";
import { KeyValueStore } from "../../packages/tidegate/src/stores/key-value/key-value-store.ts";
import { ScriptCalls } from "../../packages/tidegate/src/stores/redis/script-calls.ts";
import { LockHolders } from "../../packages/tidegate/src/stores/sql/lock-holders.ts";
import { SqlStore } from "../../packages/tidegate/src/stores/sql/sql-store.ts";

/** The longest timeout, and the time limit of a Redis call. */
const LONGEST_MS = 1_000;
/** A timeout passes in steps, each with its own timer. */
const LONGEST_STEP_MS = LONGEST_MS / STEPS;
/** How many times as long an extended timeout lasts. */
export const EXTENSION_FACTOR = 30;

/** The objects that extendTimeouts() patches, of which a packed library has its own. */
const timers = new Set<Timer>([systemTimer]);
const rowStores = new Set<SqlStore | KeyValueStore>([SqlStore.prototype, KeyValueStore.prototype]);

/** Makes extendTimeouts() also patch another copy of the library, given its timer and one of its stores. */
export function includeCopy(timer: Timer, store: KeyValueStore): void {
  timers.add(timer);
  rowStores.add(Object.getPrototypeOf(store));
}

/** Returns policies with the longest timeout, which allow nothing after it. */
export function patient<Name extends string>(
  policies: Readonly<Record<Name, PolicyOptions>>,
): Record<Name, PolicyOptions> {
  const entries = Object.entries<PolicyOptions>(policies);
  const patientEntries = entries.map(([name, options]) => [name, patiently(options)]);
  return Object.fromEntries(patientEntries) as Record<Name, PolicyOptions>;
}

/** Returns policy options with the longest timeout, which allow nothing after it. */
export function patiently(options: PolicyOptions): PolicyOptions {
  return { timeout: LONGEST_MS, onStoreFailure: "deny", ...options };
}

/**
 * Makes timeouts of 1 s last 30 s in this process. For tests in which no call should time out, and that use no other
 * delay of exactly 1 s or 200 ms. Returns a function that undoes it, which must be called because files share a
 * process. `beforeAll(extendTimeouts)` does both.
 */
export function extendTimeouts(): () => void {
  const restorers = [
    ...[...timers].map(extendTimers),
    extendScriptRetries(),
    ...[...rowStores].map(extendRowWaits),
    extendLockHolding(),
  ];
  return () => {
    for (const restore of restorers) restore();
  };
}

/** Extends the timeouts during `work`. For a call that must succeed, in a test whose other calls time out. */
export function unhurried<T>(work: () => Promise<T>): Promise<T> {
  const restore = extendTimeouts();
  return Promise.resolve().then(work).finally(restore);
}

/** A timer does not know its purpose, so a timeout is recognised by its length. */
function extend(delayMs: number): number {
  const isTimeout = delayMs === LONGEST_MS || delayMs === LONGEST_STEP_MS;
  return isTimeout ? EXTENSION_FACTOR * delayMs : delayMs;
}

function extendTimers(timer: Timer) {
  const { after } = timer;
  const patientTimer: Timer = { after: (delayMs, ...rest) => after(extend(delayMs), ...rest) };
  Object.assign(timer, patientTimer);
  return () => Object.assign(timer, { after });
}

/** The time to repeat a call, as after NOSCRIPT, is read from the clock, and not from a timer. */
function extendScriptRetries() {
  const { throwIfTimedOut } = ScriptCalls.prototype;
  ScriptCalls.prototype.throwIfTimedOut = function (call) {
    throwIfTimedOut.call(this, { ...call, timeoutMs: extend(call.timeoutMs) });
  };
  return () => Object.assign(ScriptCalls.prototype, { throwIfTimedOut });
}

/** Extends the time for which a call may wait in a store on a database, as for a locked row. */
function extendRowWaits(prototype: SqlStore | KeyValueStore) {
  const { patienceMs } = prototype;
  prototype.patienceMs = (call) => extend(patienceMs(call));
  return () => Object.assign(prototype, { patienceMs });
}

/** Slows the clock by which the holder of a row counts as stuck. */
function extendLockHolding() {
  const { findStuck } = LockHolders.prototype;
  LockHolders.prototype.findStuck = function (holders, from, to) {
    return findStuck.call(this, holders, from / EXTENSION_FACTOR, to / EXTENSION_FACTOR);
  };
  return () => Object.assign(LockHolders.prototype, { findStuck });
}
