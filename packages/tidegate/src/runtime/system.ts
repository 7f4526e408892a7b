// The platform: its timer, event loop, random numbers, heap and ids. Nothing else reads them, so that tests and the
// simulator can replace them.

import { nodeModule } from "../platform/node-module.ts";
import type { Random } from "../ports/random.ts";
import type { Scheduler } from "../ports/scheduler.ts";
import type { Timer, TimerOptions } from "../ports/timer.ts";
import { outsideRequest } from "./outside-request.ts";

/** The longest delay of setTimeout. It runs longer ones at once. */
const MAX_DELAY_MS = 2 ** 31 - 1;
/** Delays up to this are the timeouts of checks, which are set and cancelled all the time. */
const SHORT_DELAY_MS = 1_000;

/** The platform's timer. By default a pending timer keeps the process alive, so cancel it if it is not needed. */
export const systemTimer: Timer = {
  after(delayMs, work, options) {
    const fitsOneTimer = delayMs <= MAX_DELAY_MS;
    if (!fitsOneTimer) return afterLongDelay(delayMs, work, options);

    const isBackground = options?.ref === false;
    const timer = isBackground
      ? outsideRequest(() => setTimeout(work, delayMs))
      : setTimeout(work, delayMs);
    if (isBackground) timer.unref?.();

    return () => {
      // For speed: Node keeps a list of timers for each delay, and drops it with the last timer, so that the next check
      // would have to make a new one. After unref(), the empty list stays until the delay is over.
      if (delayMs <= SHORT_DELAY_MS) timer.unref?.();
      clearTimeout(timer);
    };
  },
};

function afterLongDelay(delayMs: number, work: () => void, options?: TimerOptions): () => void {
  const waitForRest = () => {
    cancel = systemTimer.after(delayMs - MAX_DELAY_MS, work, options);
  };
  let cancel = systemTimer.after(MAX_DELAY_MS, waitForRest, options);
  return () => cancel();
}

const timers = nodeModule("timers") ?? globalThis;
/** Browsers have no setImmediate(), and that of Next.js's Edge runtime only throws. */
const IS_EDGE = "EdgeRuntime" in globalThis;
const currentSetImmediate = (): ((work: () => void) => unknown) =>
  IS_EDGE ? setTimeout : (timers.setImmediate ?? setTimeout);
const setImmediateAtLoad = currentSetImmediate();

/** Runs work in the event loop's check phase: after all I/O callbacks of the tick, before it waits again. */
export const systemScheduler: Scheduler = {
  afterTick(work) {
    const immediate = currentSetImmediate();
    if (immediate === setImmediateAtLoad) {
      immediate(work);
      return;
    }

    // A test has installed or removed fake timers since this module was loaded. So one of the two functions is a fake,
    // which runs only if the test advances it. Use both, and let the first one do the work.
    let isDone = false;
    const runOnce = () => {
      if (isDone) return;
      isDone = true;
      work();
    };
    setImmediateAtLoad(runOnce);
    immediate(runOnce);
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

/** Returns the default bound of a structure that grows with the traffic: 128 MiB, at most an eighth of the heap. */
export function defaultMaxBytes(): number {
  return Math.min(128 * 1_024 * 1_024, Math.floor(maxHeapBytes() / 8));
}

/** Characters of an id, five random bits each. */
const ID_LENGTH = 25;
/** Random bytes for 160 ids, because each call for more is slow. */
const randomBytes = new Uint8Array(160 * ID_LENGTH);
/** At first all count as used, so that the first id fetches them. */
let usedBytes = randomBytes.length;
/** Reused for each id. */
const charCodes: number[] = [];
const CODE_OF_0 = 48;
const CODE_OF_A = 97;

/**
 * Creates a unique id of digits and letters: 125 random bits from the platform's cryptographic source. It takes half
 * the time of randomUUID(), which a page without TLS also lacks.
 */
export function createSystemId(): string {
  if (usedBytes === randomBytes.length) {
    crypto.getRandomValues(randomBytes);
    usedBytes = 0;
  }

  for (let index = 0; index < ID_LENGTH; index += 1) {
    const digit = randomBytes[usedBytes + index]! & 0b11111;
    charCodes[index] = digit < 10 ? CODE_OF_0 + digit : CODE_OF_A + digit - 10;
  }
  usedBytes += ID_LENGTH;
  return String.fromCharCode(...charCodes);
}
