// Saved counts on a real disk, without a service around them. A node keeps its counts in memory, and saves them to an
// SQLite file from time to time. Here the test decides when, and the clock stands still, so that no count expires.

import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { createLimiter, fixedWindow, manualClock } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { systemTimers } from "../../../../control/src/base/timers.ts";
import { SavedCounts } from "../../../src/node/counts/saved-counts.ts";
import { Database } from "../../../src/node/database/database.ts";
import { createLogLines } from "../../service-support.ts";

/** The daily limit of the only policy, "api". */
const LIMIT = 1_000;
const MAX_BYTES = 128 * 1024 * 1024;

/**
 * Opens the counts in a directory, with a limiter on them. Nothing is saved unless the test asks for it.
 * @param name names the node to the database.
 */
export async function open(directory: string, name = "", timers = systemTimers) {
  const clock = manualClock();
  const logger = createLogLines();

  // The periodic save is not scheduled. The test runs it through `save()`.
  let periodicSave = (): unknown => undefined;
  const every = (_intervalMs: number, work: () => unknown) => {
    periodicSave = work;
    return () => undefined;
  };

  const database = await new Database(logger).open(directory, name);
  const counts = new SavedCounts({
    database,
    maxBytes: MAX_BYTES,
    clock,
    timers: { ...timers, every },
    logger,
  });
  await counts.load();

  const limits = [fixedWindow({ limit: LIMIT, window: "1d" })];
  const limiter = createLimiter({
    policies: { api: { limits } },
    store: wrapStore(counts.store),
    clock,
  });

  const node = {
    database,
    counts,
    /** What the counts have reported last. */
    problems: [] as readonly string[],
    /** A test sets this to tell the counts that the node is stopping. */
    isStopping: false,
    log: logger.lines,
    save: async () => periodicSave(),
    close: () => counts.close().then(() => database.close()),
    take: (key: string, cost = 1) => limiter.checkNow({ policy: "api", key, cost })!,
    /** Returns the units that a key has used. A check of cost 0 only reads them. */
    used: (key: string) => LIMIT - node.take(key, 0).remaining,
  };
  counts.start({
    isStopping: () => node.isStopping,
    report(problems) {
      node.problems = problems;
    },
  });
  return node;
}

/** Runs a statement on a connection of its own. */
export function query(file: string, sql: string, ...parameters: (string | number)[]) {
  const database = new DatabaseSync(file, { timeout: 10_000 });
  try {
    return database.prepare(sql).all(...parameters);
  } finally {
    database.close();
  }
}

/** Returns a directory whose database has a row for each of the keys a, b and c. */
export async function withThreeKeys() {
  const directory = temporaryFolder("admin");
  const node = await open(directory);
  for (const key of ["a", "b", "c"]) {
    await node.save();
    node.take(key, 5);
  }
  await node.close();
  return { directory, file: join(directory, "tidegate.db") };
}
