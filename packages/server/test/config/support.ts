// Loads configurations from strings, by way of a temporary folder. Loading gives either a configuration or problems. A
// test says which it expects: `accepted(await load(text))`, or `rejected(await load(text))`.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { formatProblem } from "tidegate-schema";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import type { Environment } from "../../src/config/environment.ts";
import {
  type Configuration,
  type LoadedConfiguration,
  loadConfiguration,
} from "../../src/configuration.ts";

/** A file needs such a line if its `host` is not a loopback address. */
export const OPEN_ACCESS = "access: { anonymous: { permissions: [check, reserve] } }\n";

/** Loads bytes as the file `f.yaml`, and returns its problems, formatted. */
export function problemsOf(content: string | Uint8Array): Promise<string[]> {
  return inDirectory({ "f.yaml": content }, async (directory) =>
    rejected(await loadConfiguration({ file: "f.yaml", environment: {}, directory })),
  );
}

/** Runs `work` in a directory with these files. */
export async function inDirectory<T>(
  files: Readonly<Record<string, string | Uint8Array>>,
  work: (directory: string) => Promise<T>,
): Promise<T> {
  const directory = temporaryFolder("config");
  for (const [name, content] of Object.entries(files)) {
    writeFileSync(join(directory, name), content);
  }
  return await work(directory);
}

/** Loads a string as tidegate.yaml. With `undefined`, the folder has no file. */
export function load(
  text: string | undefined,
  environment: Environment = {},
): Promise<LoadedConfiguration> {
  const files: Record<string, string> = text === undefined ? {} : { "tidegate.yaml": text };
  return inDirectory(files, (directory) => loadConfiguration({ environment, directory }));
}

/** Returns the configuration. Throws its problems, if there are any. */
export function accepted(loaded: LoadedConfiguration): Configuration {
  if ("problems" in loaded) throw new Error(loaded.problems.map(formatProblem).join("\n"));
  return loaded.configuration;
}

/** Returns the formatted problems, or an empty list. */
export function rejected(loaded: LoadedConfiguration): string[] {
  return "problems" in loaded ? loaded.problems.map(formatProblem) : [];
}

/** The smallest valid `policies` section, for tests of other settings. */
export const POLICIES =
  "policies: { api: { limits: [{ algorithm: fixed-window, limit: 1, window: 1s }] } }\n";
