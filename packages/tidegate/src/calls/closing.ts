// Limiter.close() and onClose(). A limiter closes in two steps: the jobs of schedule() end first, because they still
// need its calls to settle their reservations. The client of the service shares this code.

import type { CloseOptions, Limiter } from "../limiter.ts";
import { isZeroDuration } from "../options/duration.ts";
import { validateOptions } from "../options/options.ts";
import { recordUs } from "../policy/policy-settings.ts";
import type { Warning } from "../ports/telemetry.ts";
import type { JobScheduler } from "./waiting/schedule.ts";

/** Half of the time that Docker allows between SIGTERM and SIGKILL. */
const CLOSE_TIMEOUT_MS = 5_000;

/** @param closeCalls closes the rest of the limiter. It runs once: after the last job, or at once if there is none. */
export function createClosing(
  jobs: JobScheduler,
  warn: (warning: Warning) => void,
  closeCalls: () => Promise<void>,
): Pick<Limiter, "close" | "onClose"> {
  const listeners = new Set<() => void>();
  /** Set once close() has begun. */
  let closed: Promise<void> | undefined;

  function onClose(listener: () => void): () => void {
    if (closed === undefined) {
      listeners.add(listener);
    } else {
      listener();
    }
    return () => listeners.delete(listener);
  }

  async function close(options: CloseOptions = {}): Promise<void> {
    const timeoutMs = readCloseTimeoutMs(options);
    if (closed === undefined) {
      const drained = jobs.drain(timeoutMs, warn);
      closed = drained === undefined ? closeCalls() : drained.then(closeCalls);
    }

    // A woken job sees that the limiter is closing, rejects, and wakes the next one.
    jobs.wake();
    for (const listener of listeners) listener();
    await closed;
  }

  return { onClose, close };
}

function readCloseTimeoutMs(options: CloseOptions): number {
  validateOptions("close", options, ["timeout"]);
  if (isZeroDuration(options.timeout)) return 0;
  return recordUs("timeout", options.timeout, CLOSE_TIMEOUT_MS) / 1_000;
}
