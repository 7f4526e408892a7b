// A mutex between processes: a file with the id of its owner. It makes installs in two terminals take turns.

import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { readIfPresent } from "./read-if-present.mjs";

const POLL_MS = 200;

/** Blocks until this process has created `file`. Returns a function that releases the mutex. */
export function acquireMutex(file) {
  mkdirSync(dirname(file), { recursive: true });
  let hasWaited = false;

  while (!tryCreate(file)) {
    // The file may be gone by now, or still be empty.
    const owner = Number(readIfPresent(file));
    if (owner > 0 && !isRunning(owner)) {
      rmSync(file, { force: true });
      continue;
    }

    if (!hasWaited) {
      console.error(
        `Waiting for the install in another terminal. If there is none, delete ${file}.`,
      );
      hasWaited = true;
    }
    sleep(POLL_MS);
  }
  return () => rmSync(file);
}

function tryCreate(file) {
  try {
    writeFileSync(file, String(process.pid), { flag: "wx" });
    return true;
  } catch (error) {
    if (error.code === "EEXIST") return false;
    throw error;
  }
}

function isRunning(pid) {
  // In a container, a killed install may have had the same id as this process.
  if (pid === process.pid) return false;

  try {
    // The signal 0 only tests whether the process exists.
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return error.code === "EPERM";
  }
}

/** Blocks the thread, by waiting for a signal that never comes. */
function sleep(ms) {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}
