// Adds the counts of one folder to Redis.

import { createHash } from "node:crypto";
import { access, constants, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { addBucket, addKey, createKeyNames, type RedisCommands } from "tidegate/internal/redis";
import { SavedStore } from "tidegate/internal/service";
import { namesIn } from "../../base/names-in.ts";
import { listFiles, readFile, readTimes, SNAPSHOT_END } from "../../node/counts/counts-file.ts";
import { type SurveyedFolder, unlisted } from "../../node/counts/counts-folder.ts";
import { GOSSIP } from "../../node/counts/saved-counts.ts";

interface Target {
  readonly redis: RedisCommands;
  readonly prefix: string;
  readonly warn: (warning: string) => void;
}

/** The largest `maxMemory`. */
const MAX_BYTES = 2 ** 29;
const KEYS_IN_FLIGHT = 32;
/** Starts the name of an empty file. The rest is the id of the folder's counts. */
const ID = "id-";

export async function moveCounts(folder: SurveyedFolder, { redis, prefix, warn }: Target) {
  const { store, digest, version } = await load(folder, warn);
  // The digest gives a copy of the folder the same id. The file keeps it if a service uses the folder again.
  const file = (await namesIn(folder.path)).find((name) => name.startsWith(ID)) ?? ID + digest;
  await writeFile(join(folder.path, file), "");
  const source = { id: file.slice(ID.length), version };
  const nameOf = createKeyNames(prefix, undefined);
  const totals = { added: 0, known: 0, unused: 0, shared: 0 };
  const keys = store.keys();
  const work = async () => {
    for (const { policy, key, limits, state } of keys) {
      const add = key === "" ? addBucket : addKey;
      const outcome =
        typeof key === "number"
          ? "shared"
          : await add(redis, source, { name: nameOf(policy, key), limits, state });
      totals[outcome] += 1;
    }
  };
  await Promise.all(Array.from({ length: KEYS_IN_FLIGHT }, work));
  if (totals.shared > 0)
    warn(
      `${folder.path} has counts that keys shared while the memory was full; they are not moved`,
    );
  return totals;
}

async function load(folder: SurveyedFolder, warn: Target["warn"]) {
  const store = new SavedStore({ maxBytes: MAX_BYTES });
  const reader = store.reader();
  const hash = createHash("sha256");
  const { paths } = await listFiles(folder.path);
  const replaced = unlisted(paths, folder.files);
  let hasGossip = false;
  for (const path of paths.filter((path) => !replaced.includes(path))) {
    // A lack of permission must not pass for damage.
    await access(path, constants.R_OK);
    const fault = await readFile(path, (page) => {
      hash.update(page);
      if (page.startsWith(GOSSIP)) hasGossip = true;
      else if (page !== SNAPSHOT_END) reader.read(page);
    });
    if (fault) warn(`${path} is damaged (${fault}); only its intact lines are moved`);
  }
  if (hasGossip) warn(`${folder.path} has gossip counts; they are not moved`);
  const times = await readTimes(paths);
  // Two services may have equal counts.
  hash.update(JSON.stringify([folder.name, times]));
  return { store, digest: hash.digest("hex").slice(0, 12), version: times?.latestMs ?? 0 };
}
