// Warns about saved data that a starting node will not read, as after a change of its port or its store.

import { existsSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { listFirstNames } from "../base/words.ts";
import {
  type DataSettings,
  type FileLocation,
  MIGRATED,
  nodeFoldersIn,
  ownFolderOf,
  resolveDataDirectory,
} from "./data-settings.ts";

/** Returns warnings about files that the node does not read, but that may be its own. Call it before its start. */
export async function findUnread(
  settings: DataSettings,
  location: FileLocation,
): Promise<string[]> {
  if (settings.store !== "memory") return findUnmigrated(settings, location);

  const folder = ownFolderOf(settings);
  if (folder === undefined) return [];

  if (existsSync(join(folder, MIGRATED))) {
    return [
      `${folder} was migrated to Redis, so its counts and changes are out of date; set store to that Redis, or ` +
        `delete the file "${MIGRATED}" in that folder to continue without Redis`,
    ];
  }
  if (existsSync(folder)) return [];

  const otherFolders = await nodeFoldersIn(dirname(folder)).catch(() => []);
  if (otherFolders.length === 0) return [];

  const names = listFirstNames(otherFolders.map((path) => basename(path)));
  return [
    `${folder} is new, so this service starts without saved counts and changes; if you only changed its port, ` +
      `stop it and replace that folder with the old one: ${names}`,
  ];
}

/** Warns about databases in the default directory, which a service leaves behind when it moves to Redis. */
async function findUnmigrated(settings: DataSettings, location: FileLocation): Promise<string[]> {
  // A directory that is set still keeps the changes, even with Redis. The node itself reports unused counts in it.
  if (settings.data.directory !== undefined) return [];

  const folders = await nodeFoldersIn(resolveDataDirectory(settings, location)).catch(() => []);
  const unmigrated = folders.filter(
    (folder) => !existsSync(join(folder, MIGRATED)) && existsSync(join(folder, "tidegate.db")),
  );

  const command = location.file ? `tidegate migrate --config ${location.file}` : "tidegate migrate";
  return unmigrated.map(
    (folder) =>
      `the counts, plans and blocks in ${folder} are ignored, because store is set; ` +
      `run \`${command}\` to add them to Redis, or delete them`,
  );
}
