// Loaded into a service by `--import FILE?PORT`. Answers a request on that port with the longest times for which the
// main thread was busy since the last request. They are processor times, so other processes do not lengthen them.

import { createServer } from "node:http";
import { isMainThread } from "node:worker_threads";
import { SavedStore } from "tidegate/internal/service";
import { threadMs } from "../process/cpu-time.ts";

/** In milliseconds: between two timers, and from the first page of a write to the return to the event loop. */
export type LongestTimes = Record<"tick" | "snapshot" | "changes", number>;

let longest: LongestTimes = { tick: 0, snapshot: 0, changes: 0 };
let isWriting = false;

function timeWrite(kind: keyof LongestTimes): void {
  if (isWriting) return;
  isWriting = true;
  const startMs = threadMs();
  // Pages are written in callbacks of promises, and a tick follows the last of these.
  process.nextTick(() => {
    isWriting = false;
    longest[kind] = Math.max(longest[kind], threadMs() - startMs);
  });
}

if (isMainThread) {
  for (const kind of ["snapshot", "changes"] as const) {
    const pages = SavedStore.prototype[kind];
    SavedStore.prototype[kind] = function* () {
      timeWrite(kind);
      for (const page of pages.call(this)) {
        yield page;
        timeWrite(kind);
      }
    };
  }
  let lastMs = threadMs();
  setInterval(() => {
    const nowMs = threadMs();
    [lastMs, longest.tick] = [nowMs, Math.max(longest.tick, nowMs - lastMs)];
  }, 1).unref();
  const server = createServer((_, response) => {
    response.end(JSON.stringify(longest));
    [lastMs, longest] = [threadMs(), { tick: 0, snapshot: 0, changes: 0 }];
  });
  server.listen(Number(new URL(import.meta.url).search.slice(1)), "127.0.0.1").unref();
}
