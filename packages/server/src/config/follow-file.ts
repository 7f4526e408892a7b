// Loads the configuration again whenever one of its files changes.

import { resolve } from "node:path";
import { messageOf } from "tidegate/validation";
import type { Configuration } from "../configuration.ts";
import type { Reloaded } from "../control/control.ts";
import type { Timers } from "../runtime/timers.ts";
import { DEFAULT_FILE, type LoadOptions, loadConfiguration } from "./load-configuration.ts";
import { watchFiles } from "./watch-files.ts";

/**
 * Starts to watch. `reload` also loads a file that has not changed.
 * @param options `file` is undefined if there is none yet.
 */
export function followFile(
  options: LoadOptions,
  timers: Timers,
  apply: (loaded: Reloaded) => void,
): { readonly reload: () => void; readonly stop: () => void } {
  let { file } = options;
  const watched = [resolve(options.directory, file ?? DEFAULT_FILE)];
  let last = Promise.resolve();
  async function load(): Promise<Reloaded> {
    const loaded = await loadConfiguration({ ...options, file });
    watched.splice(1, watched.length, ...(loaded.paths ?? []));
    if ("problems" in loaded) return loaded;
    // From now on, a missing file is a problem, and does not bring back the example policies.
    file = loaded.file;
    return { configuration: withChangesFile(loaded.configuration, options) };
  }
  const failed = (error: unknown) => ({ problems: [{ message: messageOf(error) }] });
  const reload = () => {
    last = last.then(load).catch(failed).then(apply);
  };
  return {
    reload,
    stop: watchFiles(watched, timers, reload),
  };
}

/** Sets the full path of the file of changes. Without Redis, its default is beside the configuration file. */
export function withChangesFile(
  configuration: Configuration,
  { file = DEFAULT_FILE, directory }: LoadOptions,
): Configuration {
  const beside =
    configuration.store === "memory" ? `${file.replace(/\.ya?ml$/, "")}.changes.json` : undefined;
  const path = configuration.changesFile ?? beside;
  return path === undefined
    ? configuration
    : { ...configuration, changesFile: resolve(directory, path) };
}
