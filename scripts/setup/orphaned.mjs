// Detects that npm has ended. npm forwards a SIGTERM to the shell between it and a script, but some shells end without
// forwarding it. Without this check the script would keep running.

const EVERY_MS = 200;
const PARENT = process.ppid;

/**
 * Calls `act` once if the parent process ends first. Works only under npm, and keeps no process alive.
 * @returns a function that ends the watch.
 */
export function whenOrphaned(act) {
  if (process.env.npm_lifecycle_event === undefined) return () => {};

  const watch = setInterval(() => {
    if (process.ppid === PARENT) return;
    clearInterval(watch);
    act();
  }, EVERY_MS);
  watch.unref();
  return () => clearInterval(watch);
}
