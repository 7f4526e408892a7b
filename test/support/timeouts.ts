// Keeps timeouts out of tests that are about a real store's decisions. A busy machine may respond late, and the failure
// policy would then decide in place of the store. A test of a timeout itself uses a manual timer instead.

import { timeoutScale } from "../../packages/tidegate/src/platform/timeout-scale.ts";

const FACTOR = 30;

/** The extensions in force. Those of concurrent tests may end in any order. */
const extensions = new Set<object>();

/**
 * Makes each timeout of a call to a store last 30 times as long: in this process, and in the services that
 * startTidegate() starts meanwhile. Returns a function that undoes it, which must be called because files share a
 * process. `beforeAll(extendTimeouts)` does both.
 */
export function extendTimeouts(): () => void {
  const extension = {};
  extensions.add(extension);
  timeoutScale.factor = FACTOR;

  return () => {
    extensions.delete(extension);
    if (extensions.size === 0) timeoutScale.factor = 1;
  };
}

/** Extends the timeouts during `work`. For a call that must succeed, in a test whose other calls time out. */
export function unhurried<T>(work: () => Promise<T>): Promise<T> {
  const restore = extendTimeouts();
  return Promise.resolve().then(work).finally(restore);
}

/** Returns the options of Node with which a new process has the same timeouts as this one. */
export function inheritTimeouts(): string[] {
  return extensions.size === 0 ? [] : [`--import=${import.meta.resolve("./timeouts-preload.ts")}`];
}
