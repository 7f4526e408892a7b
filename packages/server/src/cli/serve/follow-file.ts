// Loads the configuration again whenever one of its files changes.

import { messageOf } from "tidegate/internal/platform";
import { createQueue, type Timers } from "tidegate-control/base";
import type { LoadOptions } from "../../config/find-file.ts";
import { watchFiles } from "../../config/watch-files.ts";
import type { LoadedConfiguration } from "../../configuration.ts";
import type { Reloaded } from "../../configuration-reload.ts";
import { withDataPaths } from "../../node/data-settings.ts";
import { loadAside } from "./load-aside.ts";

/**
 * Starts to watch. `reload` also loads a file that has not changed, and takes it as complete.
 * @param options `file` is undefined if there is none yet. `versions` are those of the first load.
 */
export function followFile(
  { versions, ...options }: LoadOptions & Pick<LoadedConfiguration, "versions">,
  timers: Timers,
  apply: (loaded: Reloaded) => unknown,
): { readonly reload: () => void; readonly stop: () => void } {
  let { file } = options;
  const watched = new Map(versions);
  const queue = createQueue();
  /** The last load, while it may be half written. */
  let unsettled: Reloaded | undefined;
  /** Changes during a load cause only one more. */
  let waiting: { isFresh: boolean } | undefined;
  async function load(isFresh: boolean): Promise<Reloaded> {
    const loaded = await loadAside({ ...options, file });
    watched.clear();
    for (const [path, version] of loaded.versions) watched.set(path, version);
    if ("problems" in loaded) return loaded;
    // The first file replaces the example policies at once.
    const mayBeCut = isFresh && (file ?? options.translated) !== undefined;
    // From now on, a missing file is a problem, and does not bring back the example policies.
    file = loaded.file;
    return { ...loaded, configuration: withDataPaths(loaded.configuration, options), mayBeCut };
  }
  const failed = (error: unknown): Reloaded => ({ problems: [{ message: messageOf(error) }] });
  function reload(isFresh: boolean): void {
    if (waiting === undefined)
      queue(async () => {
        const { isFresh } = waiting!;
        waiting = undefined;
        unsettled = undefined;
        const loaded = await load(isFresh).catch(failed);
        if (loaded.mayBeCut) unsettled = loaded;
        await apply(loaded);
      });
    waiting = { isFresh };
  }
  const settled = () =>
    queue(async () => {
      if (unsettled && !waiting) await apply({ ...unsettled, mayBeCut: false });
    });
  return {
    reload: () => reload(false),
    stop: watchFiles(watched, timers, () => reload(true), settled),
  };
}
