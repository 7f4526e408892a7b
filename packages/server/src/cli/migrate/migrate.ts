// `tidegate migrate`: adds the changes and the counts of a data directory to Redis.

import { writeFile } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { redactUrl } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import { connectRedis } from "tidegate/internal/redis";
import { type ChangeLog, splitIntoPages } from "tidegate-control";
import { systemTimers } from "tidegate-control/base";
import { ThroughRedis } from "tidegate-control/redis";
import { loadConfiguration } from "../../configuration.ts";
import { SavedChanges } from "../../node/changes/saved-changes.ts";
import {
  directoryWithoutRedis,
  MIGRATED,
  nodeFoldersIn,
  withDataPaths,
} from "../../node/data-settings.ts";
import { Database, type Owner } from "../../node/database/database.ts";
import { pathsIn } from "../../node/database/database-paths.ts";
import { needsStore, toRedisOptions } from "../../node/store/store-settings.ts";
import { CommandError, type Context, EXIT } from "../context.ts";
import { failWithProblems, reportWarnings } from "../report-problems.ts";
import { moveCounts } from "./move-counts.ts";

const CONNECT_MS = 5_000;

interface MigrateOptions {
  readonly config?: string;
  readonly from?: string;
}

export async function migrate({ config, from }: MigrateOptions, context: Context): Promise<number> {
  const { environment, directory, stdout, stderr } = context;
  const loaded = await loadConfiguration({ file: config, environment, directory });
  if ("problems" in loaded) failWithProblems(loaded, context);
  const source = { file: loaded.file, directory };
  const settings = withDataPaths(loaded.configuration, source);
  if (settings.store === "memory")
    throw new CommandError(
      'store is "memory"',
      "Set store in the configuration file, or TIDEGATE_STORE, to the URL of your Redis.",
    );
  const databases = await openDatabases(
    from ? resolve(directory, from) : directoryWithoutRedis(settings, source),
  );
  const { prefix } = settings.redis;
  const redis = connectRedis(settings.store, toRedisOptions(settings.redis));
  const node = { name: "tidegate migrate", report: () => Promise.reject(new Error("no service")) };
  const shared = new ThroughRedis(redis, prefix, node, systemTimers);
  const warn = (warning: string) => reportWarnings([warning], stderr);
  try {
    await redis.send(`${prefix}:{ping}`, ["MGET", `${prefix}:{ping}`], CONNECT_MS);
    for (const database of databases) {
      const saved = new SavedChanges(database);
      const log = await saved.read();
      stdout.write(
        `${database.path}\n  changes in Redis: ${log ? await moveChanges(log, shared, warn) : 0}\n`,
      );
      if (log && !database.isInUse) await saved.save(log);
      const { added, known } = await moveCounts(database, { redis, prefix, warn });
      stdout.write(`  counts added: ${added}, added earlier: ${known}\n`);
    }
    for (const { path } of databases)
      await writeFile(join(dirname(path), MIGRATED), `${systemTimers.timestamp()}\n`);
  } catch (error) {
    throw new CommandError(
      `the migration is not complete: ${messageOf(error)}`,
      "Fix the problem and run the command again. Nothing will be counted twice.",
    );
  } finally {
    await Promise.all([shared, ...databases].map((open) => open.close()));
  }
  for (const [name, { coordination = settings.coordination }] of Object.entries(
    settings.policies,
  )) {
    if (coordination && !needsStore(coordination))
      warn(
        `policy ${name} has the coordination ${coordination}; set central or hybrid to use its counts in Redis`,
      );
    if (coordination === "hybrid")
      warn(
        `policy ${name} has the coordination hybrid, which gives credit even to keys that block() or blockFor has ` +
          "blocked; if it has such keys, block them with `tidegate block`",
      );
  }
  stdout.write(`Migrated to ${redactUrl(settings.store)}.\n`);
  return EXIT.ok;
}

/** @throws CommandError if the directory has no data, or a service still counts in it. */
async function openDatabases(directory: string): Promise<Database[]> {
  const databases: Database[] = [];
  for (const folder of await nodeFoldersIn(directory))
    for (const path of pathsIn(folder)) {
      const database = await new Database().openFile(path);
      databases.push(database);
      if (database.isInUse && (await database.readMeta<Owner>("owner"))?.savesCounts)
        throw new CommandError(
          `a running service is still saving its counts in ${database.path}`,
          "Stop it, or restart it with Redis as its store. Then run the command again.",
        );
    }
  if (databases.length > 0) return databases;
  throw new CommandError(
    `${directory} contains no database of a service, such as port-8080/tidegate.db`,
    "Pass the data directory with --from.",
  );
}

/** Returns the number of changes. Redis ignores those that it already has. */
async function moveChanges(
  log: ChangeLog,
  shared: ThroughRedis,
  warn: (warning: string) => void,
): Promise<number> {
  const head = await shared.read(log.digest, 0);
  if (head.secret === "")
    await shared.write({ head: { ...head, secret: log.secret }, added: [], removed: [] });
  // From now on, the file belongs to this deployment.
  else log.secret = head.secret;
  // The nodes would take older changes for deleted ones.
  const changes = log.changes.filter(({ at }) => at > head.compactedAt);
  if (changes.length < log.changes.length)
    warn(
      `changes before ${head.compactedAt} are skipped, because the log in Redis is compacted; reapply any that ` +
        "are missing",
    );
  for (const added of splitIntoPages(changes))
    if (!(await shared.write({ added, removed: [] })))
      throw new Error("the change log in Redis was replaced");
  return changes.length;
}
