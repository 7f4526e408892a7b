// Loads the configuration again whenever one of its files changes.
//
// A file that has just changed may be half written, and still be valid. Such a load is applied with `mayBeCut`, which
// rejects it if settings have vanished. When the files have stopped changing, it is applied again without that flag.

import { messageOf } from "tidegate/internal/platform";
import { createQueue, type Timers } from "tidegate-control/base";
import type { LoadOptions } from "../../config/find-file.ts";
import { watchFiles } from "../../config/watch-files.ts";
import type { LoadedConfiguration } from "../../configuration.ts";
import type { Reloaded } from "../../configuration-reload.ts";
import { withDataPaths } from "../../node/data-settings.ts";
import { loadAside } from "./load-aside.ts";

/** Why a load starts. A request, such as SIGHUP, implies that the files are complete. */
type Trigger = "file changed" | "request";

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
  /** The latest load, while its files may be half written. */
  let unsettled: Reloaded | undefined;
  /** Set while a load waits in the queue. At most one does, and it runs for the latest trigger. */
  let queued: { trigger: Trigger } | undefined;

  function scheduleLoad(trigger: Trigger): void {
    if (queued !== undefined) {
      queued.trigger = trigger;
      return;
    }
    const next = { trigger };
    queued = next;
    queue(() => loadAndApply(next.trigger));
  }

  async function loadAndApply(trigger: Trigger): Promise<void> {
    queued = undefined;
    unsettled = undefined;

    const loaded = await load(trigger).catch(toProblems);
    if (loaded.mayBeCut) unsettled = loaded;
    await apply(loaded);
  }

  async function load(trigger: Trigger): Promise<Reloaded> {
    const loaded = await loadAside({ ...options, file });
    watched.clear();
    for (const [path, version] of loaded.versions) watched.set(path, version);
    if ("problems" in loaded) return loaded;

    // The first file replaces the example policies at once.
    const servedExamples = file === undefined && options.translated === undefined;
    const mayBeCut = trigger === "file changed" && !servedExamples;
    // From now on, a missing file is a problem, and does not bring back the example policies.
    file = loaded.file;
    return { ...loaded, configuration: withDataPaths(loaded.configuration, options), mayBeCut };
  }

  async function applySettled(): Promise<void> {
    if (unsettled !== undefined && queued === undefined)
      await apply({ ...unsettled, mayBeCut: false });
  }

  const stop = watchFiles(
    watched,
    timers,
    () => scheduleLoad("file changed"),
    () => queue(applySettled),
  );
  return { reload: () => scheduleLoad("request"), stop };
}

function toProblems(error: unknown): Reloaded {
  return { problems: [{ message: messageOf(error) }] };
}
