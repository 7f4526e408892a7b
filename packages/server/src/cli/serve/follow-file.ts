// Loads the configuration again whenever one of its files changes.

import { resolve } from "node:path";
import { messageOf } from "tidegate/validation";
import type { Timers } from "../../base/timers.ts";
import { DEFAULT_FILE, type LoadOptions } from "../../config/find-file.ts";
import { watchFiles } from "../../config/watch-files.ts";
import { loadConfiguration } from "../../configuration.ts";
import type { Reloaded } from "../../configuration-reload.ts";
import { withChangesFile } from "../../node/control/changes-settings.ts";

/**
 * Starts to watch. `reload` also loads a file that has not changed, and takes it as complete.
 * @param options `file` is undefined if there is none yet.
 */
export function followFile(
  options: LoadOptions,
  timers: Timers,
  apply: (loaded: Reloaded) => void,
): { readonly reload: () => void; readonly stop: () => void } {
  let { file } = options;
  const watched = [resolve(options.directory, file ?? DEFAULT_FILE)];
  let last: Promise<Reloaded> = Promise.resolve({ problems: [] });
  async function load(isFresh: boolean): Promise<Reloaded> {
    const loaded = await loadConfiguration({ ...options, file });
    watched.splice(1, watched.length, ...loaded.paths);
    if ("problems" in loaded) return loaded;
    // The first file replaces the example policies at once.
    const mayBeCut = isFresh && file !== undefined;
    // From now on, a missing file is a problem, and does not bring back the example policies.
    file = loaded.file;
    return { ...loaded, configuration: withChangesFile(loaded.configuration, options), mayBeCut };
  }
  const failed = (error: unknown) => ({ problems: [{ message: messageOf(error) }] });
  const reload = (isFresh: boolean) => {
    last = last.then(() => load(isFresh)).catch(failed);
    last.then(apply);
  };
  const settled = () => last.then((loaded) => apply({ ...loaded, mayBeCut: false }));
  return {
    reload: () => reload(false),
    stop: watchFiles(watched, timers, () => reload(true), settled),
  };
}
