// Finds the limiters, clients and services that a test file leaves open. Files share their process, so such a limiter
// would keep its timers and connections, and share its fallback with the limiters of later files.

import type { Limiter } from "tidegate";
import type { LimiterSettings } from "../../packages/tidegate/src/limiter-settings.ts";
import { limiterWatch } from "../../packages/tidegate/src/platform/limiter-watch.ts";

/** Enough to get from a service's limiter to the test that started it. */
const MAX_FRAMES = 40;
const TEST_FRAME = /^\s+at (?!.*(node_modules|support\/(open-limiters|set-up)\.ts)).*\/test\//;

/** By limiter: the function that takes it off the list of open ones. */
const forgetters = new WeakMap<object, () => void>();

/** Exempts a limiter, for a test of an application that never closes it. Its file needs its own process. */
export function leaveOpen(limiter: object): void {
  forgetters.get(limiter)?.();
}

/** Follows the limiters that are created from now on. Returns a function that throws if one of them is still open. */
export function watchLimiters(): () => void {
  const open = new Set<{ readonly stack: string[] }>();

  limiterWatch.onCreate = (limiter, options) => {
    if (!needsClosing(options as LimiterSettings)) return;

    const entry = { stack: readStack() };
    open.add(entry);
    const forget = () => void open.delete(entry);
    forgetters.set(limiter, forget);
    (limiter as Limiter).onClose!(forget);
  };

  return () => {
    if (open.size === 0) return;

    // One stack for each line that has created a limiter.
    const byLine = Map.groupBy(open, ({ stack }) => stack[0]);
    const origins = [...byLine.values()].map(
      (entries) => `${entries.length} created\n${entries[0]!.stack.join("\n")}`,
    );
    throw new Error(`This file leaves limiters open. Close them:\n${origins.join("\n")}`);
  };
}

/**
 * A limiter that counts in memory alone holds no timer, connection or shared state. Nor does one that has a manual
 * timer and a stand-in for its store.
 */
function needsClosing(options: LimiterSettings): boolean {
  const { shared, gossip, internal } = options;
  const isClient = "url" in options;
  const isService = internal?.hasRemoteCallers === true;
  // Only the library's own stores set a default timeout.
  const hasRealStore = shared?.defaultTimeoutMs !== undefined;
  if (isService || hasRealStore) return true;

  const isOnVirtualTime = internal?.timer !== undefined;
  return !isOnVirtualTime && (isClient || shared !== undefined || gossip !== undefined);
}

/** Returns the lines of the stack that lie in tests and their helpers, or all lines if there are none. */
function readStack(): string[] {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = MAX_FRAMES;
  const frames = new Error().stack!.split("\n").slice(1);
  Error.stackTraceLimit = stackTraceLimit;

  const testFrames = frames.filter((frame) => TEST_FRAME.test(frame));
  return testFrames.length > 0 ? testFrames : frames;
}
