// The section `data`: the directory in which a node keeps its counts, its changes and its history.

import { join, resolve } from "node:path";
import { flag, optional, type SectionOf, section } from "tidegate-schema";
import { fileName } from "../config/file-name.ts";
import { DEFAULT_FILE, type LoadOptions } from "../config/find-file.ts";
import type { ChangesSettings } from "./control/changes-settings.ts";

const entries = {
  directory: optional(fileName("the name of a directory", { asWritten: false }), {
    description: "the directory for [counts, changes and history](restarts.md)",
    otherwise: "without Redis: `tidegate.data` beside `tidegate.yaml`",
  }),
  counts: optional(flag, {
    default: true,
    description: "whether a node without Redis [saves its counts](restarts.md) there",
  }),
};

export const dataSchema = {
  data: optional(section(entries, "{ directory: /var/lib/tidegate }"), { default: {} }),
};

export type DataSettings = SectionOf<typeof dataSchema> & { readonly store: string };

/** Sets the full paths of the node's files. Without Redis, their default is beside the configuration file. */
export function withDataPaths<Settings extends DataSettings & ChangesSettings>(
  settings: Settings,
  { file = DEFAULT_FILE, directory }: Pick<LoadOptions, "file" | "directory">,
): Settings {
  const beside = settings.store === "memory" ? `${file.replace(/\.ya?ml$/, "")}.data` : undefined;
  const pathOf = (name: string | undefined) => name && resolve(directory, name.trim());
  const changesFile = pathOf(settings.changes?.file);
  return {
    ...settings,
    data: { ...settings.data, directory: pathOf(settings.data.directory ?? beside) },
    changes: changesFile ? { file: changesFile } : undefined,
  };
}

/** Gives `changes.file` its default. */
export function withChangesFile<Settings extends DataSettings & ChangesSettings>(
  settings: Settings,
): Settings {
  const { directory } = settings.data;
  if (directory === undefined || settings.changes?.file !== undefined) return settings;
  return { ...settings, changes: { file: join(directory, "changes.jsonl") } };
}

/** Returns undefined if the node does not save its counts. */
export function countsDirectoryOf({ store, data }: DataSettings): string | undefined {
  return store === "memory" && data.counts ? data.directory : undefined;
}
