// Loaded into a service by `--import FILE?PORT`. Answers a request on that port with the most processor time that the
// main thread has used between two timers since the last request. Other processes do not lengthen that time.

import { createServer } from "node:http";
import { isMainThread } from "node:worker_threads";
import { threadMs } from "../process/cpu-time.ts";

if (isMainThread) {
  let [lastMs, longestMs] = [threadMs(), 0];
  setInterval(() => {
    const nowMs = threadMs();
    [lastMs, longestMs] = [nowMs, Math.max(longestMs, nowMs - lastMs)];
  }, 1).unref();
  const server = createServer((_, response) => {
    response.end(String(longestMs));
    [lastMs, longestMs] = [threadMs(), 0];
  });
  server.listen(Number(new URL(import.meta.url).search.slice(1)), "127.0.0.1").unref();
}
