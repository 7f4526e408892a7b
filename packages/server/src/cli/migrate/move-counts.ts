// Adds the counts of one database to Redis. They are tagged with an id of the database, so that a second run adds
// nothing twice.

import { createHash } from "node:crypto";
import { writeFile } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { addKey, createKeyNames, type RedisCommands } from "tidegate/internal/redis";
import { SavedStore } from "tidegate/internal/service";
import { namesIn } from "../../base/names-in.ts";
import { GOSSIP, readCounts } from "../../node/counts/read-counts.ts";
import type { SaveTimes } from "../../node/counts/restart-plan.ts";
import type { Database, Owner } from "../../node/database/database.ts";

export interface Target {
  readonly redis: RedisCommands;
  readonly prefix: string;
  readonly warn: (warning: string) => void;
}

/** The number of keys for each outcome. */
interface Totals {
  added: number;
  addedEarlier: number;
  expired: number;
  /** Counters that several keys shared. They belong to no key in Redis. */
  shared: number;
}

interface LoadedCounts {
  readonly store: SavedStore;
  /** A hash of the counts, and of the service that saved them. */
  readonly digest: string;
  /** Grows with each save. */
  readonly version: number;
}

/** The total that each outcome of `addKey` belongs to. */
const TOTAL_OF = { added: "added", known: "addedEarlier", unused: "expired" } as const;
/** The counts are loaded into a memory store of the largest size that a service can have, so that all fit. */
const MAX_BYTES = 2 ** 29;
const KEYS_IN_FLIGHT = 32;
const NO_HASH_TAG = undefined;

export async function moveCounts(
  database: Database,
  { redis, prefix, warn }: Target,
): Promise<Totals> {
  const { store, digest, version } = await loadCounts(database, warn);
  const source = { id: await ensureSourceId(database, digest), version };
  const nameOf = createKeyNames(prefix, NO_HASH_TAG);
  const totals: Totals = { added: 0, addedEarlier: 0, expired: 0, shared: 0 };

  // All workers take their keys from one iterator.
  const keys = store.keys();
  const work = async () => {
    for (const { policy, key, limits, state } of keys) {
      // A number in place of a key stands for a counter that several keys shared.
      if (typeof key === "number") {
        totals.shared += 1;
        continue;
      }

      const outcome = await addKey(redis, source, { name: nameOf(policy, key), limits, state });
      totals[TOTAL_OF[outcome]] += 1;
    }
  };
  await Promise.all(Array.from({ length: KEYS_IN_FLIGHT }, work));

  if (totals.shared > 0) {
    warn(
      `${database.path} has counts that several keys shared while the memory was full; those counts are not moved`,
    );
  }
  return totals;
}

/**
 * Returns the id of the database. The first run takes the digest of the counts, so that a copy gets the same id. If a
 * service counts on afterwards, the digest changes, but the id must not. So it is remembered as the name of an empty
 * file beside the database, such as "tidegate.db.id-3fa9c01b72de".
 */
async function ensureSourceId(database: Database, digest: string): Promise<string> {
  const folder = dirname(database.path);
  const prefix = `${basename(database.path)}.id-`;
  const existing = (await namesIn(folder)).find((name) => name.startsWith(prefix));
  const id = existing?.slice(prefix.length) ?? digest;

  await writeFile(join(folder, prefix + id), "");
  return id;
}

async function loadCounts(database: Database, warn: Target["warn"]): Promise<LoadedCounts> {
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
  // Two services may have equal counts, so the digest also covers the owner and the times.
  hash.update(JSON.stringify([(await database.readMeta<Owner>("owner"))?.name, times]));
  return { store, digest: hash.digest("hex").slice(0, 12), version: times?.latestMs ?? 0 };
}
