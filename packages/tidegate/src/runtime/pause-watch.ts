// Notices that this process has not run for a while, as a serverless function between two requests. A server may have
// closed its connections meanwhile.

const CHECK_INTERVAL_MS = 250;
/** A longer gap between two checks is a pause. Redis closes an idle connection after a second at the earliest. */
const MAX_GAP_MS = 900;

export interface PauseWatch {
  /** Checks for a pause now. After a pause, work that has waited for the process may run before the watch's timer. */
  check(): void;
  stop(): void;
}

/** Calls `onPause` once after each pause. The watch does not keep the process alive, and ends if it is dropped. */
export function watchPauses(onPause: () => void): PauseWatch {
  // This uses the wall clock, because the monotonic clock may stand still in a virtual machine that is suspended.
  let checkedAtMs = Date.now();
  const check = () => {
    const nowMs = Date.now();
    const gapMs = nowMs - checkedAtMs;
    checkedAtMs = nowMs;
    if (gapMs > MAX_GAP_MS) onPause();
  };

  return { check, stop: repeatWhileAlive(new WeakRef(check)) };
}

/** Returns the function that stops it. This is a function of its own, so that its closures cannot reach the check. */
function repeatWhileAlive(weakCheck: WeakRef<() => void>): () => void {
  // The global setInterval() may be the fake of a test, or return no object. Bun and Deno have this module too.
  const timers = globalThis.process.getBuiltinModule("timers");
  const stop = () => timers.clearInterval(timer);
  const checkOrStop = () => (weakCheck.deref() ?? stop)();
  const timer = timers.setInterval(checkOrStop, CHECK_INTERVAL_MS).unref();
  return stop;
}
