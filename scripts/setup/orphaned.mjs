// Detects that npm has ended. npm forwards a SIGTERM to the shell between it and a script, but some shells end without
// forwarding it. Without this check the script would keep running.

const EVERY_MS = 200;

/** Calls `act` once if the parent process ends first. Works only under npm, and keeps no process alive. */
export function whenOrphaned(act) {
  if (process.env.npm_lifecycle_event === undefined) return;
  const parent = process.ppid;
  const watch = setInterval(() => {
    if (process.ppid === parent) return;
    clearInterval(watch);
    act();
  }, EVERY_MS);
  watch.unref();
}
