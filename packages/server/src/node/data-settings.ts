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

/** Sets the full paths of the node's files. Without Redis, their default is beside the configuration file. */
export function withDataPaths<Settings extends DataSettings>(
  settings: Settings,
  { file, directory }: Pick<LoadOptions, "file" | "directory">,
): Settings {
  const beside = settings.store === "memory" ? `${stemOf(file)}.data` : undefined;
  const pathOf = (name: string | undefined) => name && resolve(directory, name.trim());
  return {
    ...settings,
    data: { ...settings.data, directory: pathOf(settings.data.directory ?? beside) },
  };
}

function stemOf(file = DEFAULT_FILE): string {
  return file.replace(/\.ya?ml$/, "");
}

/** Returns the node's folder in the data directory. A container may get another host name, but keeps its port. */
export function ownFolderOf({ data, ports, reusePort }: DataSettings): string | undefined {
  return data.directory && join(data.directory, `port-${reusePort ? ports.admin : ports.http}`);
}

/** Returns warnings about files that the node does not read, but that may be its own. Call it before its start. */
export async function findUnread(
  settings: DataSettings,
  { file, directory }: Pick<LoadOptions, "file" | "directory">,
): Promise<string[]> {
  const folder = ownFolderOf(settings);
  if (settings.store !== "memory") return findUnmigrated(settings, { file, directory });
  if (folder === undefined) return [];
  const warnings: string[] = [];
  if (existsSync(join(folder, MIGRATED))) {
    warnings.push(
      `${folder} was migrated to Redis, so its counts and changes are out of date; set store to that Redis, or ` +
        `delete the file "${MIGRATED}" in that folder to continue without Redis`,
    );
  }
  const folders = existsSync(folder) ? [] : await nodeFoldersIn(dirname(folder)).catch(() => []);
  const others = folders.map((path) => basename(path));
  if (others.length > 0) {
    warnings.push(
      `${folder} is new, so this service starts without saved counts and changes; if you only changed its port, ` +
        `stop it and replace that folder with the old one: ${listFirstNames(others)}`,
    );
  }
  return warnings;
}

/** Returns the data directory that these settings would have without their `store`. */
export function directoryWithoutRedis(
  settings: DataSettings,
  source: Pick<LoadOptions, "file" | "directory">,
): string {
  return withDataPaths({ ...settings, store: "memory" }, source).data.directory!;
}

export async function nodeFoldersIn(directory: string): Promise<string[]> {
  const names = await namesIn(directory);
  return names.filter((name) => /^port-\d+$/.test(name)).map((name) => join(directory, name));
}

async function findUnmigrated(
  settings: DataSettings,
  source: Pick<LoadOptions, "file" | "directory">,
): Promise<string[]> {
  // Beside Redis, a directory that is set still keeps the changes. The node itself reports unused counts in it.
  if (settings.data.directory !== undefined) return [];
  const command = `tidegate migrate${source.file ? ` --config ${source.file}` : ""}`;
  const warnings: string[] = [];
  for (const folder of await nodeFoldersIn(directoryWithoutRedis(settings, source)).catch(
    () => [],
  )) {
    if (existsSync(join(folder, MIGRATED)) || !existsSync(join(folder, "tidegate.db"))) continue;
    warnings.push(
      `the counts, plans and blocks in ${folder} are ignored, because store is set; ` +
        `run \`${command}\` to add them to Redis, or delete them`,
    );
  }
  return warnings;
}
