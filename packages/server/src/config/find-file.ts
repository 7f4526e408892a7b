// Finds and reads the configuration file.

import { statSync } from "node:fs";
import { resolve } from "node:path";
import { show } from "tidegate/internal/options";
import { type FileProblem, whyUnreadable } from "tidegate-schema";
import { CONFIG_VARIABLE, type Environment } from "./environment.ts";
import { FileRoom, type HeapTarget } from "./file-room.ts";
import { MAX_FILE_BYTES, readFileUpTo } from "./read-file.ts";
import { readFileVersion } from "./watch-files.ts";

/** The file to read if none is named. */
export const DEFAULT_FILE = "tidegate.yaml";

/** The sources of a configuration. */
export interface LoadOptions extends HeapTarget {
  /** The file named on the command line. It overrides TIDEGATE_CONFIG, which overrides tidegate.yaml. */
  readonly file?: string | undefined;
  readonly environment: Environment;
  /** The directory for relative file names. */
  readonly directory: string;
  /** The settings that `tidegate ratelimit` has translated from variables. The file overrides them. */
  readonly translated?: object | undefined;
  /** Set by `tidegate dashboard` and `tidegate simulate`, which need no `access`. */
  readonly takesNoChecks?: boolean | undefined;
}

export type FoundFile = {
  /** As the user gave it. */
  readonly name: string;
  /** Its full path, and its version before it was read. */
  readonly version: readonly [path: string, version: string];
} & (
  | { readonly state: "read"; readonly bytes: Buffer }
  | { readonly state: "unreadable"; readonly problem: FileProblem }
  // No file is named, and the default one does not exist. That is no error.
  | { readonly state: "absent"; readonly warnings: readonly string[] }
);

export function findFile(options: LoadOptions): FoundFile {
  const { file, environment, directory } = options;
  const inVariable = environment[CONFIG_VARIABLE]?.trim() || undefined;
  const named = file ?? inVariable;
  const name = named ?? DEFAULT_FILE;
  const path = resolve(directory, name);
  const version = [path, readFileVersion(path)] as const;

  try {
    const bytes = readFileUpTo(MAX_FILE_BYTES, path);
    new FileRoom(options).requireForYaml(bytes);
    return { state: "read", name, version, bytes };
  } catch (error) {
    const isMissing = (error as NodeJS.ErrnoException).code === "ENOENT";
    if (isMissing && named === undefined) {
      return { state: "absent", name, version, warnings: findOtherNames(directory) };
    }

    const isFromVariable = file === undefined && inVariable !== undefined;
    const origin = isFromVariable ? ` (from ${CONFIG_VARIABLE})` : "";
    const message = `the file ${show(name)}${origin} cannot be read: ${whyUnreadable(error)}`;
    return { state: "unreadable", name, version, problem: { message } };
  }
}

/** Warns about files such as tidegate.yml, which look like the configuration but are not read. */
function findOtherNames(directory: string): string[] {
  return ["tidegate.yml", "tidegate.json"]
    .filter((name) => statSync(resolve(directory, name), { throwIfNoEntry: false })?.isFile())
    .map((name) => `${name} is ignored; rename it to ${DEFAULT_FILE}, or pass --config ${name}`);
}
