// Notices that this process did not run for a while, as a serverless function between two requests.

const TICK_MS = 250;
/** Shorter than the shortest `timeout` of Redis, which is a second. */
const PAUSE_MS = 900;

export interface PauseWatch {
  /** Reports a pause now. Work that has waited for the process may run before the timer of the watch. */
  check(): void;
  stop(): void;
}

/** Calls `paused` once after each pause. It does not keep the process alive. */
export function watchPauses(paused: () => void): PauseWatch {
  // The date, because the monotonic clock may stand still in a virtual machine that is suspended.
  let lastMs = Date.now();
  const check = () => {
    const nowMs = Date.now();
    const gapMs = nowMs - lastMs;
    lastMs = nowMs;
    if (gapMs > PAUSE_MS) paused();
  };
  // Bun and Deno have this module too. The global function may be the fake of a test, or return no object.
  const timers = globalThis.process.getBuiltinModule("timers");
  const timer = timers.setInterval(check, TICK_MS).unref();
  return { check, stop: () => timers.clearInterval(timer) };
}
