// The section `changes`: the file in which a node keeps the changes made at run time.

import { resolve } from "node:path";
import { optional, type SectionOf, section } from "tidegate-schema";
import { fileName } from "../../config/file-name.ts";
import { DEFAULT_FILE, type LoadOptions } from "../../config/find-file.ts";

const file = optional(fileName("the name of a file", { asWritten: false }), {
  description:
    "the file in which this node keeps [changes made at run time](admin.md#where-changes-are-kept)",
  otherwise: "without Redis: `tidegate.changes.jsonl` beside `tidegate.yaml`",
});

export const changesSchema = { changes: optional(section({ file }, "{ file: changes.jsonl }")) };

export type ChangesSettings = SectionOf<typeof changesSchema>;

/** Sets the full path of the file of changes. Without Redis, its default is beside the configuration file. */
export function withChangesFile<Settings extends ChangesSettings & { readonly store: string }>(
  settings: Settings,
  { file = DEFAULT_FILE, directory }: LoadOptions,
): Settings {
  const beside = settings.store === "memory" && `${file.replace(/\.ya?ml$/, "")}.changes.jsonl`;
  const name = settings.changes?.file?.trim() ?? beside;
  return name ? { ...settings, changes: { file: resolve(directory, name) } } : settings;
}
