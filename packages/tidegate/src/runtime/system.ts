// The platform: its timer, event loop, random numbers, heap and ids. Nothing else reads them, so that tests and the
// simulator can replace them.

import { nodeModule } from "../platform/node-module.ts";
import type { Random } from "../ports/random.ts";
import type { Scheduler } from "../ports/scheduler.ts";
import type { Timer } from "../ports/timer.ts";
import { outsideRequest } from "./outside-request.ts";

/** The longest delay of setTimeout. It runs longer ones at once. */
const LONGEST_MS = 2 ** 31 - 1;

/** The platform's timer. By default a pending timer keeps the process alive, so cancel it if it is not needed. */
export const systemTimer: Timer = {
  after(delayMs, work, options) {
    if (delayMs <= LONGEST_MS) {
      const isBackground = options?.ref === false;
      const timer = isBackground
        ? outsideRequest(() => setTimeout(work, delayMs))
        : setTimeout(work, delayMs);
      if (isBackground) timer.unref?.();
      return () => {
        // Without unref(), Node drops its list of timers with this delay, and the next check must make a new one.
        // With it, the empty list stays until the delay is over, so it is only for delays as short as a timeout.
        if (delayMs <= 1_000) timer.unref?.();
        clearTimeout(timer);
      };
    }
    let cancel = systemTimer.after(
      LONGEST_MS,
      () => {
        cancel = systemTimer.after(delayMs - LONGEST_MS, work, options);
      },
      options,
    );
    return () => cancel();
  },
};

const timers = nodeModule("timers") ?? globalThis;
/** Browsers have no setImmediate(). */
const findImmediate = (): ((work: () => void) => unknown) => timers.setImmediate ?? setTimeout;
const immediateAtLoad = findImmediate();

/** Runs work in the event loop's check phase: after all I/O callbacks of the tick, before it waits again. */
export const systemScheduler: Scheduler = {
  afterTick(work) {
    const immediate = findImmediate();
    if (immediate === immediateAtLoad) return void immediate(work);
    // Either function may be a fake timer, which runs only if a test advances it.
    let calls = 0;
    const once = () => calls++ === 0 && work();
    immediateAtLoad(once);
    immediate(once);
  },
};

/** Runs work as soon as the running code has ended. In a Worker, that is still within the same request. */
export const microtaskScheduler: Scheduler = { afterTick: (work) => queueMicrotask(work) };

/** The platform's random numbers; good for sampling and jitter, not for secrets. */
export const systemRandom: Random = { next: () => Math.random() };

/** Returns the maximum size of V8's heap, in bytes; Infinity on a platform that does not report it. */
function maxHeapBytes(): number {
  return nodeModule("v8")?.getHeapStatistics().heap_size_limit ?? Number.POSITIVE_INFINITY;
}

/** Returns the default bound of a structure that grows with the traffic: 128 MiB, or less with a small heap. */
export function defaultMaxBytes(): number {
  return Math.min(2 ** 27, Math.floor(maxHeapBytes() / 8));
}

/** Characters of an id, five random bits each. */
const ID_LENGTH = 25;
const pool = new Uint8Array(160 * ID_LENGTH);
const codes: number[] = [];
let used = pool.length;

/**
 * Creates a unique id of digits and letters: 125 random bits from the platform's cryptographic source. It takes half
 * the time of randomUUID(), which a page without TLS also lacks.
 */
export function createSystemId(): string {
  if (used === pool.length) {
    crypto.getRandomValues(pool);
    used = 0;
  }
  for (let index = 0; index < ID_LENGTH; index += 1) {
    const digit = pool[used++]! & 31;
    codes[index] = digit + (digit < 10 ? 48 : 87);
  }
  return String.fromCharCode(...codes);
}
