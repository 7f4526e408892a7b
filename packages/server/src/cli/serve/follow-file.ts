// Loads the configuration again whenever one of its files changes.
//
// A file that has just changed may be half written, and still be valid. Such a load is applied with `mayBeCut`, which
// rejects it if settings have vanished. When the files have stopped changing, it is applied again without that flag.

import { messageOf } from "tidegate/internal/platform";
import { createQueue, type Timers } from "tidegate-control/base";
import type { LoadOptions } from "../../config/find-file.ts";
import { type Versions, watchFiles } from "../../config/watch-files.ts";
import type { LoadedConfiguration } from "../../configuration.ts";
import type { Reloaded } from "../../configuration-reload.ts";
import { withDataPaths } from "../../node/data-settings.ts";
import { loadAside } from "./load-aside.ts";

/** Why a load starts. A request, such as SIGHUP, implies that the files are complete. */
type Trigger = "file changed" | "request";

type Apply = (loaded: Reloaded) => unknown;

/**
 * Starts to watch. `reload` also loads a file that has not changed, and takes it as complete.
 * @param options `file` is undefined if there is none yet. `versions` are those of the first load.
 */
export function followFile(
  { versions, ...options }: LoadOptions & Pick<LoadedConfiguration, "versions">,
  timers: Timers,
  apply: Apply,
): { readonly reload: () => void; readonly stop: () => void } {
  const watched = new Map(versions);
  const loader = new Loader(options, watched, apply);
  const stop = watchFiles(
    watched,
    timers,
    () => loader.scheduleLoad("file changed"),
    () => loader.scheduleSettling(),
  );
  return { reload: () => loader.scheduleLoad("request"), stop };
}

/** Loads and applies the configuration, one job at a time. */
class Loader {
  readonly #options: LoadOptions;
  readonly #watched: Versions;
  readonly #apply: Apply;
  readonly #queue = createQueue();

  /** Undefined until a file is found. From then on, a missing file is a problem, and brings back no examples. */
  #file: LoadOptions["file"];
  /** Set while a load waits in the queue. At most one does, and it runs for the latest trigger. */
  #waitingTrigger: Trigger | undefined;
  /** The latest load, while its files may be half written. */
  #unsettled: Reloaded | undefined;

  /** @param watched is refilled by each load, because a configuration may name other files than before. */
  constructor(options: LoadOptions, watched: Versions, apply: Apply) {
    this.#options = options;
    this.#watched = watched;
    this.#apply = apply;
    this.#file = options.file;
  }

  scheduleLoad(trigger: Trigger): void {
    const isWaiting = this.#waitingTrigger !== undefined;
    this.#waitingTrigger = trigger;
    if (!isWaiting) this.#queue(() => this.#loadAndApply());
  }

  /** Applies the latest load again as complete, unless a newer one is about to replace it. */
  scheduleSettling(): void {
    this.#queue(async () => {
      if (this.#unsettled === undefined || this.#waitingTrigger !== undefined) return;
      await this.#apply({ ...this.#unsettled, mayBeCut: false });
    });
  }

  async #loadAndApply(): Promise<void> {
    const hasJustChanged = this.#waitingTrigger === "file changed";
    this.#waitingTrigger = undefined;

    const loaded = await this.#load(hasJustChanged).catch(toProblems);
    this.#unsettled = loaded.mayBeCut ? loaded : undefined;
    await this.#apply(loaded);
  }

  async #load(hasJustChanged: boolean): Promise<Reloaded> {
    const loaded = await loadAside({ ...this.#options, file: this.#file });
    this.#watched.clear();
    for (const [path, version] of loaded.versions) this.#watched.set(path, version);
    if ("problems" in loaded) return loaded;

    // Without a file, the service has example policies. The first file replaces them at once.
    const servedExamples = this.#file === undefined && this.#options.translated === undefined;
    this.#file = loaded.file;

    const configuration = withDataPaths(loaded.configuration, this.#options);
    return { ...loaded, configuration, mayBeCut: hasJustChanged && !servedExamples };
  }
}

function toProblems(error: unknown): Reloaded {
  return { problems: [{ message: messageOf(error) }] };
}
