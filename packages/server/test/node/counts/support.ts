// Saved counts on a real disk, without a service around them.

import { readdirSync } from "node:fs";
import { join } from "node:path";
import { createLimiter, fixedWindow, manualClock } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { systemTimers, type Timers } from "../../../../control/src/base/timers.ts";
import { SavedCounts } from "../../../src/node/counts/saved-counts.ts";
import { createLogLines } from "../../service-support.ts";

/** Nothing is saved unless the test asks for it. Time passes only while a service waits for another. */
function timersWith(whileWaiting: () => unknown): Timers {
  let nowMs = 0;
  return {
    ...systemTimers,
    now: () => nowMs,
    every: () => () => undefined,
    after(ms, work) {
      if (ms > 1_000) return () => undefined;
      nowMs += ms;
      Promise.resolve(whileWaiting()).then(work);
      return () => undefined;
    },
  };
}

export async function open(directory: string, host = 0, whileWaiting = (): unknown => undefined) {
  const clock = manualClock();
  const timers = timersWith(whileWaiting);
  const logger = createLogLines();
  const counts = new SavedCounts({
    directory,
    name: `host-${host}`,
    maxBytes: 2 ** 27,
    clock,
    timers,
    logger,
  });
  await counts.load();
  const limits = [fixedWindow({ limit: 1_000, window: "1d" })];
  const limiter = createLimiter({
    policies: { api: { limits } },
    store: wrapStore(counts.store),
    clock,
  });
  const node = {
    problems: [] as readonly string[],
    isStopping: false,
    log: logger.lines,
    save: counts.save,
    close() {
      node.isStopping = true;
      return counts.close();
    },
    /** Ends as after a failed start. */
    fail: () => counts.close(),
    take: (key: string, cost = 1) => limiter.checkNow({ policy: "api", key, cost })!,
    used: (key: string) => 1_000 - node.take(key, 0).remaining,
  };
  counts.start({
    isStopping: () => node.isStopping,
    report(problems) {
      node.problems = problems;
    },
  });
  return node;
}

export const filesOf = (directory: string) => readdirSync(join(directory, "counts")).sort();

/** Returns a directory whose file has a line for each of the keys a, b and c. */
export async function withThreeKeys() {
  const directory = temporaryFolder("admin");
  const node = await open(directory);
  for (const key of ["a", "b", "c"]) {
    await node.save();
    node.take(key, 5);
  }
  await node.close();
  return { directory, file: join(directory, "counts", "1.rows") };
}
