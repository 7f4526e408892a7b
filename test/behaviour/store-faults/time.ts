// Time in the fault suite. A store with a server runs on real time. A store inside this process runs on virtual time,
// which jumps to the next timer whenever there is nothing to do. The same faults serve both, if they wait through here.

import { eventually as retry } from "tidegate-test-support/eventually";
import { vi } from "vitest";
import { systemTimer } from "../../../packages/tidegate/src/runtime/system.ts";
import { blockProcess } from "./busy-start.ts";

/** Lasts until the end of the test, which must not be concurrent. */
export function useVirtualTime(): void {
  vi.useFakeTimers().setTimerTickMode("nextTimerAsync");
}

/** Lets time pass, for the rules that are about a span of it. */
export function elapse(ms: number): Promise<void> {
  return new Promise((resolve) => systemTimer.after(ms, resolve));
}

/** Lets time pass without running any timer, as in a serverless function between two requests. */
export function freezeProcess(ms: number): void {
  if (vi.isFakeTimers()) vi.setSystemTime(Date.now() + ms);
  else blockProcess(ms);
}

/** Calls `attempt` until it does not throw. */
export function eventually<T>(attempt: () => T | Promise<T>): Promise<T> {
  return retry(attempt, undefined, undefined, elapse);
}
