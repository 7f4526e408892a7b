// The section `data`: the directory in which a node keeps its counts, its changes and its history.

import { existsSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { flag, optional, type SectionOf, section } from "tidegate-schema";
import { namesIn } from "../base/names-in.ts";
import { listFirstNames } from "../base/words.ts";
import { fileName } from "../config/file-name.ts";
import { DEFAULT_FILE, type LoadOptions } from "../config/find-file.ts";
import type { ListenSettings } from "../net/listen-settings.ts";

const entries = {
  directory: optional(fileName("the name of a directory", { asWritten: false }), {
    description: "the directory for [counts, changes and history](restarts.md)",
    otherwise: "without Redis: `tidegate.data` beside `tidegate.yaml`",
  }),
  counts: optional(flag, {
    default: true,
    description:
      "whether a node without Redis, or with gossip, [saves its counts](restarts.md) there",
  }),
};

/** The file that `tidegate migrate` leaves in the folder of a node. */
export const MIGRATED = "migrated";

export const dataSchema = {
  data: optional(section(entries, "{ directory: /var/lib/tidegate }"), { default: {} }),
};

export type DataSettings = SectionOf<typeof dataSchema> &
  Pick<ListenSettings, "ports" | "reusePort"> & {
    readonly store: string;
    readonly peers?: unknown;
  };

/** The configuration file, and the directory for relative names. */
type FileLocation = Pick<LoadOptions, "file" | "directory">;

/** Makes `data.directory` a full path. Without Redis, its default is beside the configuration file. */
export function withDataPaths<Settings extends DataSettings>(
  settings: Settings,
  location: FileLocation,
): Settings {
  const hasDirectory = settings.data.directory !== undefined || settings.store === "memory";
  const directory = hasDirectory ? directoryWithoutRedis(settings, location) : undefined;
  return { ...settings, data: { ...settings.data, directory } };
}

/** Returns the full path of the data directory that these settings would have with the store in memory. */
export function directoryWithoutRedis(
  { data }: DataSettings,
  { file = DEFAULT_FILE, directory }: FileLocation,
): string {
  const name = data.directory ?? `${file.replace(/\.ya?ml$/, "")}.data`;
  return resolve(directory, name.trim());
}

/** Returns the node's folder in the data directory. A container may get another host name, but keeps its port. */
export function ownFolderOf({ data, ports, reusePort }: DataSettings): string | undefined {
  if (!data.directory) return undefined;

  // Processes that share their HTTP port differ only in the admin port.
  return join(data.directory, `port-${reusePort ? ports.admin : ports.http}`);
}

export async function nodeFoldersIn(directory: string): Promise<string[]> {
  const names = await namesIn(directory);
  return names.filter((name) => /^port-\d+$/.test(name)).map((name) => join(directory, name));
}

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

  const folders = await nodeFoldersIn(directoryWithoutRedis(settings, location)).catch(() => []);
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
