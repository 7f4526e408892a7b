// `tidegate migrate`: adds the changes and the counts of a data directory to Redis.

import { writeFile } from "node:fs/promises";
import { join, resolve } from "node:path";
import { messageOf, redactRedisUrl } from "tidegate/internal/options";
import { connectRedis } from "tidegate/internal/redis";
import { type ChangeLog, pagesOf } from "tidegate-control";
import { systemTimers } from "tidegate-control/base";
import { ThroughRedis } from "tidegate-control/redis";
import { loadConfiguration } from "../../configuration.ts";
import { ChangeFile } from "../../node/changes/change-file.ts";
import { CountsFolder } from "../../node/counts/counts-folder.ts";
import {
  directoryWithoutRedis,
  MIGRATED,
  nodeFoldersIn,
  withDataPaths,
} from "../../node/data-settings.ts";
import { needsStore } from "../../node/store/store-settings.ts";
import { CommandError, type Context, EXIT } from "../context.ts";
import { reportProblems, reportWarnings } from "../report-problems.ts";
import { moveCounts } from "./move-counts.ts";

const CONNECT_MS = 5_000;

interface MigrateOptions {
  readonly config?: string;
  readonly from?: string;
}

export async function migrate({ config, from }: MigrateOptions, context: Context): Promise<number> {
  const { environment, directory, stdout, stderr } = context;
  const loaded = await loadConfiguration({ file: config, environment, directory });
  if ("problems" in loaded) {
    reportProblems(loaded, context);
    return EXIT.unusable;
  }
  const source = { file: loaded.file, directory };
  const settings = withDataPaths(loaded.configuration, source);
  if (settings.store === "memory")
    throw new CommandError(
      'store is "memory"',
      "Set store in the configuration file, or TIDEGATE_STORE, to the URL of your Redis.",
    );
  const nodes = await findNodes(
    from ? resolve(directory, from) : directoryWithoutRedis(settings, source),
  );
  const { prefix, tls } = settings.redis;
  const redis = connectRedis(settings.store, tls);
  const node = { name: "tidegate migrate", report: () => Promise.reject(new Error("no service")) };
  const shared = new ThroughRedis(redis, prefix, node, systemTimers);
  const warn = (warning: string) => reportWarnings([warning], stderr);
  try {
    await redis.send(`${prefix}:{ping}`, ["MGET", `${prefix}:{ping}`], CONNECT_MS);
    for (const { folder, counts } of nodes) {
      const file = (!from && settings.changes?.file) || join(folder, "changes.jsonl");
      const changeFile = new ChangeFile(file);
      const log = await changeFile.read();
      if (log) {
        stdout.write(`${file}\n  changes in Redis: ${await moveChanges(log, shared, warn)}\n`);
        await changeFile.save(log);
      }
      for (const saved of counts) {
        const { added, known } = await moveCounts(saved, { redis, prefix, warn });
        stdout.write(`${saved.path}\n  counts added: ${added}, added earlier: ${known}\n`);
      }
      await writeFile(join(folder, MIGRATED), `${systemTimers.timestamp()}\n`);
    }
  } catch (error) {
    throw new CommandError(
      `the migration is not complete: ${messageOf(error)}`,
      "Fix the problem and run the command again. Nothing will be counted twice.",
    );
  } finally {
    await shared.close();
  }
  for (const [name, { coordination = settings.coordination }] of Object.entries(
    settings.policies,
  )) {
    if (coordination && !needsStore(coordination))
      warn(
        `policy ${name} has the coordination ${coordination}; set central or hybrid to use its counts in Redis`,
      );
  }
  stdout.write(`Migrated to ${redactRedisUrl(settings.store)}.\n`);
  return EXIT.ok;
}

/** @throws CommandError if the directory has no data, or a service still counts in it. */
async function findNodes(directory: string) {
  const nodes = [];
  for (const folder of await nodeFoldersIn(directory)) {
    const counts = await new CountsFolder(folder, "", systemTimers).survey();
    const used = counts.find(({ isFree }) => !isFree);
    if (used)
      throw new CommandError(
        `a running service is still saving its counts in ${used.path}`,
        "Stop it, or restart it with Redis as its store. Then run the command again.",
      );
    nodes.push({ folder, counts });
  }
  if (nodes.length > 0) return nodes;
  throw new CommandError(
    `${directory} contains no service folder, such as port-8080`,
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
  for (const added of pagesOf(changes))
    if (!(await shared.write({ added, removed: [] })))
      throw new Error("the change log in Redis was replaced");
  return changes.length;
}
