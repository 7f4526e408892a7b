// Loads the configuration again whenever one of its files changes.
//
// A file that has just changed may be half written, and still be valid. So its load is applied twice:
//
//   1. At once, with `mayBeCut`. The service then rejects it if settings have vanished.
//   2. When the files have stopped changing, without that flag. This step is dropped if a newer load replaces it.

import { relative } from "node:path";
import { messageOf } from "tidegate/internal/platform";
import { createQueue, type Timers } from "tidegate-control/base";
import type { LoadOptions } from "../../config/find-file.ts";
import { watchFiles } from "../../config/watch-files.ts";
import type { LoadedConfiguration } from "../../configuration.ts";
import type { Reloaded } from "../../configuration-reload.ts";
import { withDataPaths } from "../../node/data-settings.ts";
import { loadAside as loadInWorker } from "./load-aside.ts";

/** Why a load starts. A request, such as SIGHUP, implies that the files are complete. */
type Trigger = "file changed" | "request";

type Apply = (loaded: Reloaded) => unknown;
/** Receives the files that a load has read, each with its version. */
type OnFilesRead = (versions: Versions) => void;
type Versions = LoadedConfiguration["versions"];

/**
 * Starts to watch. `reload` also loads a file that has not changed, and takes it as complete.
 * @param options `file` is undefined if there is none yet. `versions` are those of the first load.
 * @param heldBytes returns the size of the policies and changes in memory.
 */
export function followFile(
  { versions, ...options }: LoadOptions & Pick<LoadedConfiguration, "versions">,
  timers: Timers,
  apply: Apply,
  heldBytes = () => 0,
): { readonly reload: () => void; readonly stop: () => void } {
  const watched = new Map(versions);
  // A new configuration may name other files than the one before.
  const watchInstead: OnFilesRead = (latest) => {
    watched.clear();
    for (const [path, version] of latest) watched.set(path, version);
  };

  const loader = new Loader({ ...options, versions }, watchInstead, apply, heldBytes);
  const stop = watchFiles(
    watched,
    timers,
    () => loader.scheduleLoad("file changed"),
    () => loader.scheduleFinalApply(),
  );
  return { reload: () => loader.scheduleLoad("request"), stop };
}

/** Loads and applies the configuration, one job at a time. */
class Loader {
  readonly #options: LoadOptions;
  readonly #onFilesRead: OnFilesRead;
  readonly #apply: Apply;
  readonly #heldBytes: () => number;
  readonly #queue = createQueue();

  /** Undefined until a file is found. From then on, each load asks for that file, and fails if it is missing. */
  #file: LoadOptions["file"];
  /** The files of the last load. */
  #versions: Versions;
  /** Set while a load waits in the queue. At most one does, and it runs for the latest trigger. */
  #waitingTrigger: Trigger | undefined;
  /** The latest load, while its files may be half written. */
  #provisional: Reloaded | undefined;

  constructor(
    { versions, ...options }: LoadOptions & { readonly versions: Versions },
    onFilesRead: OnFilesRead,
    apply: Apply,
    heldBytes: () => number,
  ) {
    this.#heldBytes = heldBytes;
    this.#options = options;
    this.#onFilesRead = onFilesRead;
    this.#apply = apply;
    this.#file = options.file;
    this.#versions = versions;
  }

  scheduleLoad(trigger: Trigger): void {
    const isWaiting = this.#waitingTrigger !== undefined;
    this.#waitingTrigger = trigger;
    if (!isWaiting) this.#queue(() => this.#loadAndApply());
  }

  /** Applies the latest load again as complete, unless a newer one is about to replace it. */
  scheduleFinalApply(): void {
    this.#queue(async () => {
      if (this.#provisional === undefined || this.#waitingTrigger !== undefined) return;
      await this.#apply({ ...this.#provisional, mayBeCut: false });
    });
  }

  async #loadAndApply(): Promise<void> {
    const hasJustChanged = this.#waitingTrigger === "file changed";
    this.#waitingTrigger = undefined;

    const loaded = await this.#load(hasJustChanged).catch(toProblems);
    this.#provisional = loaded.mayBeCut ? loaded : undefined;
    await this.#apply(loaded);
  }

  async #load(hasJustChanged: boolean): Promise<Reloaded> {
    const loaded = await loadInWorker({
      ...this.#options,
      file: this.#file,
      heldBytes: this.#heldBytes(),
    });
    const changedFiles = this.#findChangedFiles(loaded.versions);
    // A load that has run out of memory cannot tell which files it has read.
    if (loaded.versions.length > 0) {
      this.#versions = loaded.versions;
      this.#onFilesRead(loaded.versions);
    }
    if ("problems" in loaded) return { ...loaded, changedFiles };

    // Without a file or the variables of envoyproxy/ratelimit, the service has example policies. These are meant to
    // vanish, so the first file replaces them at once.
    const servedExamples = this.#file === undefined && this.#options.translated === undefined;
    this.#file = loaded.file;

    const configuration = withDataPaths(loaded.configuration, this.#options);
    return { ...loaded, configuration, changedFiles, mayBeCut: hasJustChanged && !servedExamples };
  }

  /** Names the files that differ from the last load. One outside the working directory keeps its full path. */
  #findChangedFiles(latest: Versions): string[] {
    const before = new Map(this.#versions);
    return latest
      .filter(([path, version]) => before.get(path) !== version)
      .map(([path]) => {
        const name = relative(this.#options.directory, path);
        return name === "" || name.startsWith("..") ? path : name;
      });
  }
}

function toProblems(error: unknown): Reloaded {
  return { problems: [{ message: messageOf(error) }] };
}
