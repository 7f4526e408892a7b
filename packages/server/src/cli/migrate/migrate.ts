// `tidegate migrate`: adds the changes and the counts of a data directory to Redis. The changes are those made at
// run time, such as overrides and blocks. The directory has a folder for each node, with that node's databases.
//
// The command can be repeated, for example after a failure: Redis ignores what it has already received.

import { writeFile } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { needsStore, redactUrl } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import { connectRedis } from "tidegate/internal/redis";
import { systemTimers } from "tidegate-control/base";
import { ThroughRedis as RedisChangeLog } from "tidegate-control/redis";
import { type Configuration, loadConfiguration } from "../../configuration.ts";
import { SavedChanges } from "../../node/changes/saved-changes.ts";
import {
  MIGRATED,
  nodeFoldersIn,
  resolveDataDirectory,
  withDataPaths,
} from "../../node/data-settings.ts";
import { Database, type Owner } from "../../node/database/database.ts";
import { pathsIn } from "../../node/database/database-paths.ts";
import { toRedisOptions } from "../../node/store/store-settings.ts";
import { CommandError, type Context, EXIT } from "../context.ts";
import { failWithProblems, reportWarnings } from "../report-problems.ts";
import { moveChanges } from "./move-changes.ts";
import { moveCounts, type Target } from "./move-counts.ts";

const CONNECT_TIMEOUT_MS = 5_000;
/** Whoever opens the change log in Redis needs a name, and a way to report its status. This command has no status. */
const LOG_USER = {
  name: "tidegate migrate",
  report: () => Promise.reject(new Error("no service")),
};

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
  if (settings.store === "memory") {
    throw new CommandError(
      'store is "memory"',
      "Set store in the configuration file, or TIDEGATE_STORE, to the URL of your Redis.",
    );
  }

  // By default, the data is where this configuration kept it while its store was the memory.
  const dataDirectory = from ? resolve(directory, from) : resolveDataDirectory(settings, source);
  const databases = await openDatabases(dataDirectory);
  const warn = (warning: string) => reportWarnings([warning], stderr);
  await migrateAndClose(databases, settings, warn, context);

  warnOfCoordinations(settings, warn);
  stdout.write(`Migrated to ${redactUrl(settings.store)}.\n`);
  return EXIT.ok;
}

async function migrateAndClose(
  databases: readonly Database[],
  settings: Configuration,
  warn: Target["warn"],
  context: Context,
): Promise<void> {
  const { prefix } = settings.redis;
  const redis = connectRedis(settings.store, toRedisOptions(settings.redis));
  const redisLog = new RedisChangeLog(redis, prefix, LOG_USER, systemTimers);

  try {
    // Fail early if Redis is unreachable, or denies access to the prefix.
    await redis.send(`${prefix}:{ping}`, ["MGET", `${prefix}:{ping}`], CONNECT_TIMEOUT_MS);
    for (const database of databases) {
      await migrateDatabase(database, redisLog, { redis, prefix, warn }, context);
    }

    // Only a complete migration is marked.
    for (const { path } of databases) {
      await writeFile(join(dirname(path), MIGRATED), `${systemTimers.timestamp()}\n`);
    }
  } catch (error) {
    throw new CommandError(
      `the migration is not complete: ${messageOf(error)}`,
      "Fix the problem and run the command again. Nothing will be counted twice.",
    );
  } finally {
    await Promise.all([redisLog, ...databases].map((open) => open.close()));
  }
}

/** @throws CommandError if the directory has no data, or a service still counts in it. */
async function openDatabases(directory: string): Promise<Database[]> {
  const databases: Database[] = [];
  for (const folder of await nodeFoldersIn(directory)) {
    for (const path of pathsIn(folder)) databases.push(await openUnlessCounting(path));
  }

  if (databases.length > 0) return databases;
  throw new CommandError(
    `${directory} contains no database of a service, such as port-8080/tidegate.db`,
    "Pass the data directory with --from.",
  );
}

/** A service that already counts in Redis may still have the database open. The counts in it no longer change. */
async function openUnlessCounting(path: string): Promise<Database> {
  const database = await new Database().openFile(path);
  const owner = database.isInUse ? await database.readMeta<Owner>("owner") : undefined;
  if (!owner?.savesCounts) return database;

  throw new CommandError(
    `a running service is still saving its counts in ${database.path}`,
    "Stop it, or restart it with Redis as its store. Then run the command again.",
  );
}

async function migrateDatabase(
  database: Database,
  redisLog: RedisChangeLog,
  target: Target,
  { stdout }: Context,
): Promise<void> {
  const saved = new SavedChanges(database);
  const log = await saved.read();
  const moved = log ? await moveChanges(log, redisLog, target.warn) : undefined;
  stdout.write(`${database.path}\n  changes in Redis: ${moved?.changes ?? 0}\n`);

  // A change log has a secret, which identifies its deployment. The saved log takes that of Redis, so that the node
  // later recognizes Redis as its own. A database that a service has open must not be written.
  if (log && moved && !database.isInUse) {
    log.secret = moved.secret;
    await saved.save(log);
  }

  const { added, addedEarlier } = await moveCounts(database, target);
  stdout.write(`  counts added: ${added}, added earlier: ${addedEarlier}\n`);
}

/** Warns about policies that will not use the migrated counts as the user may expect. */
function warnOfCoordinations(settings: Configuration, warn: Target["warn"]): void {
  for (const [name, policy] of Object.entries(settings.policies)) {
    const coordination = policy.coordination ?? settings.coordination;
    if (coordination && !needsStore(coordination)) {
      warn(
        `policy ${name} has the coordination ${coordination}; set central or hybrid to use its counts in Redis`,
      );
    }
    if (coordination === "hybrid") {
      warn(
        `policy ${name} has the coordination hybrid, which gives credit even to keys that block() or blockFor has ` +
          "blocked; if it has such keys, block them with `tidegate block`",
      );
    }
  }
}
