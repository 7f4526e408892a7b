// Adds the counts of one database to Redis.

import { createHash } from "node:crypto";
import { writeFile } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { addKey, createKeyNames, type RedisCommands } from "tidegate/internal/redis";
import { SavedStore } from "tidegate/internal/service";
import { namesIn } from "../../base/names-in.ts";
import type { SaveTimes } from "../../node/counts/counts-clock.ts";
import { GOSSIP, readCounts } from "../../node/counts/read-counts.ts";
import type { Database, Owner } from "../../node/database/database.ts";

interface Target {
  readonly redis: RedisCommands;
  readonly prefix: string;
  readonly warn: (warning: string) => void;
}

/** The largest `maxMemory`. */
const MAX_BYTES = 2 ** 29;
const KEYS_IN_FLIGHT = 32;

export async function moveCounts(database: Database, { redis, prefix, warn }: Target) {
  const { store, digest, version } = await load(database, warn);
  // The digest gives a copy the same id. The name of an empty file keeps it if a service uses the database again.
  const folder = dirname(database.path);
  const start = `${basename(database.path)}.id-`;
  const file = (await namesIn(folder)).find((name) => name.startsWith(start)) ?? start + digest;
  await writeFile(join(folder, file), "");
  const source = { id: file.slice(start.length), version };
  const nameOf = createKeyNames(prefix, undefined);
  const totals = { added: 0, known: 0, unused: 0, shared: 0 };
  const keys = store.keys();
  const work = async () => {
    for (const { policy, key, limits, state } of keys) {
      const outcome =
        typeof key === "number"
          ? "shared"
          : await addKey(redis, source, { name: nameOf(policy, key), limits, state });
      totals[outcome] += 1;
    }
  };
  await Promise.all(Array.from({ length: KEYS_IN_FLIGHT }, work));
  if (totals.shared > 0)
    warn(
      `${database.path} has counts that several keys shared while the memory was full; those counts are not moved`,
    );
  return totals;
}

async function load(database: Database, warn: Target["warn"]) {
  const store = new SavedStore({ maxBytes: MAX_BYTES });
  const reader = store.reader();
  const hash = createHash("sha256");
  let hasGossip = false;
  const { fault } = await readCounts(database, (page) => {
    hash.update(page);
    if (page.startsWith(GOSSIP)) hasGossip = true;
    else reader.read(page);
  });
  if (fault) warn(`${database.path} is damaged (${fault}); only its intact rows are moved`);
  if (hasGossip) warn(`${database.path} has gossip counts; they are not moved`);
  const times = await database.readMeta<SaveTimes>("times");
  // Two services may have equal counts.
  hash.update(JSON.stringify([(await database.readMeta<Owner>("owner"))?.name, times]));
  return { store, digest: hash.digest("hex").slice(0, 12), version: times?.latestMs ?? 0 };
}
