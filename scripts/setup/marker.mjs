// A lock between processes: a file with the id of its holder. The file of a killed holder is never replaced, because
// two processes could both do that. They compete for the next file instead, whose name has one more "+".

import { readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

const POLL_MS = 200;
/** A holder renews its marker every few seconds. The id in an older marker may belong to another process by now. */
const STALE_MS = 60_000;

/** Waits for the lock. Calls `onWait` once if another process holds it. */
export async function takeMarker(first, onWait) {
  let abandoned = [];
  for (let hasWaited = false; ; ) {
    const marker = first + "+".repeat(abandoned.length);
    if (create(marker)) {
      const release = () => {
        for (const file of [...abandoned, marker]) rmSync(file, { force: true });
      };
      return { marker, wasInterrupted: abandoned.length > 0, release };
    }
    if (isAbandoned(marker)) {
      abandoned.push(marker);
      continue;
    }
    if (!hasWaited) onWait();
    hasWaited = true;
    abandoned = [];
    await sleep(POLL_MS);
  }
}

function create(marker) {
  try {
    writeFileSync(marker, String(process.pid), { flag: "wx" });
    return true;
  } catch (error) {
    if (error.code === "EEXIST") return false;
    throw error;
  }
}

function isAbandoned(marker) {
  try {
    if (Date.now() - statSync(marker).mtimeMs > STALE_MS) return true;
    const pid = readFileSync(marker, "utf8");
    // The file is empty for a moment.
    return pid !== "" && !process.kill(Number(pid), 0);
  } catch (error) {
    return error.code !== "ENOENT";
  }
}
