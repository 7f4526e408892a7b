// Keeps the counts of a service without Redis in files: docs/decisions/0075-counts-in-files.md. A file begins with a
// snapshot, and gets the changed keys twice a second. When it has doubled, a new file replaces it.

import { rename, rm } from "node:fs/promises";
import type { Clock } from "tidegate";
import { messageOf } from "tidegate/internal/options";
import { type SavedLines, SavedStore } from "tidegate/internal/service";
import {
  createPause,
  type Logger,
  nextTick,
  type Timers,
  within,
  withoutOverlap,
} from "tidegate-control/base";
import { CountsClock } from "./counts-clock.ts";
import {
  CountsFile,
  listFiles,
  readFile,
  readTimes,
  removeUnwritten,
  SNAPSHOT_END,
} from "./counts-file.ts";
import { CountsFolder } from "./counts-folder.ts";

export interface CountsOptions {
  readonly directory: string;
  /** Tells apart the services that share the directory. It may change in a restart. */
  readonly name: string;
  readonly maxBytes: number | undefined;
  readonly clock?: Clock | undefined;
  readonly timers: Timers;
  readonly logger: Logger;
}

/** The parts of the node that open after the counts. */
interface CountsWatcher {
  isStopping(): boolean;
  /** Receives all current problems. */
  report(problems: readonly string[]): void;
}

type Pages = Generator<string, void>;

/** Half of the second that a crash may lose. The other half is for the write. */
export const SAVE_EVERY_MS = 500;
/** The longest time for which pages delay requests, besides one page, unless ticks of the event loop are long. */
const SLICE_MS = 3;
/** Changes that may be this old are saved with a multiple of the usual share of a tick. */
const LATE_MS = 700;
const LATE_SHARES = 6;
/** Spares small stores a snapshot every few seconds. */
const LEAST_GROWTH_BYTES = 8 * 2 ** 20;
/** A disk that hangs must not keep the service from stopping. */
const CLOSE_TIMEOUT_MS = 4_000;
/** A damaged file or a wrong clock is shown as a problem for this long. */
const DAMAGE_SHOWN_MS = 3_600_000;

/** Starts the lines of gossip. Those of the store are JSON. */
export const GOSSIP = "g";

export class SavedCounts {
  readonly store: SavedStore;
  readonly clock: CountsClock;
  readonly #options: CountsOptions;
  readonly #folder: CountsFolder;
  readonly #pause: () => Promise<number>;
  /** The fault of each damaged file, by its path. */
  readonly #faults = new Map<string, string>();
  #gossip: SavedLines | undefined;
  /** The saved lines of gossip, until it opens. */
  #gossipLines: string[] = [];
  #hasGossipLines = false;
  #watcher: CountsWatcher | undefined;
  #startMs = 0;
  #stopTimer: (() => void) | undefined;
  #file: CountsFile | undefined;
  /** The file that takes over at the next save, and the wait for it. */
  #next: CountsFile | undefined;
  #opening: Promise<void> | undefined;
  #hasHoldFailed = false;
  #isFileGone = false;
  /** The pages that are still to be written. They stay if a write fails. */
  #changes: Pages | undefined;
  #snapshot: Pages | undefined;
  #snapshotBytes = 0;
  /** All changes before this time are saved. */
  #savedMs = 0;
  /** The result of the last pause. */
  #shareMs = 0;
  /** The removal of the earlier files, once the snapshot is on the disk. */
  #replacing: Promise<void> | undefined;

  constructor(options: CountsOptions) {
    const { directory, name, maxBytes, clock, timers } = options;
    this.#options = options;
    this.#folder = new CountsFolder(directory, name, timers);
    this.#pause = createPause(timers);
    this.clock = new CountsClock(clock);
    this.store = new SavedStore({ maxBytes, clock: this.clock });
  }

  /** Why the loaded counts are incomplete; undefined if there is no sign of that. */
  get loss(): string | undefined {
    if (this.#folder.isCopy) return "the data directory was restored from a backup";
    return this.#faults.size > 0 ? "a counts file is damaged" : undefined;
  }

  /** Loads all that can be read. No fault of the disk makes it fail. */
  async load(): Promise<void> {
    const { timers, logger } = this.#options;
    if (await this.#folder.choose())
      logger.warn(
        { folder: this.#folder.path },
        "starting without counts: the saved ones are in use by another service",
      );
    const hold = () => this.#hold().catch(() => undefined);
    await hold();
    this.#stopTimer = timers.every(SAVE_EVERY_MS, () => (this.#watcher ? this.save() : hold()));
    const folder = this.#folder.path;
    if (this.#folder.isAfterCrash) await removeUnwritten(folder).catch(() => undefined);
    const reader = this.store.reader();
    const listed = await listFiles(folder).catch((error) => {
      this.#faults.set(folder, messageOf(error));
    });
    if (listed === undefined) return;
    const paths = await this.#folder.withoutReplaced(listed.paths, logger);
    // Now, because each call to the disk is slow once a flood of requests has begun.
    await this.#list([...paths, listed.next]).catch(() => undefined);
    if (paths.length === 0) return;
    await this.#compareClock(paths);
    let hasSnapshot = false;
    for (const path of paths) {
      const fault = await readFile(path, (page) => {
        if (page === SNAPSHOT_END) hasSnapshot = true;
        else if (page.startsWith(GOSSIP)) this.#gossipLines.push(page.slice(GOSSIP.length));
        else reader.read(page);
      });
      if (fault !== undefined) this.#faults.set(path, fault);
    }
    this.#hasGossipLines = this.#gossipLines.length > 0;
    // A crash may cut a snapshot short, but then the file before it is still there.
    if (!hasSnapshot && this.#faults.size === 0)
      this.#faults.set(paths[0]!, "the end of its snapshot is missing");
    // The keys of gossip are read later.
    const keys = this.#hasGossipLines ? undefined : this.store.size;
    logger.info({ folder, keys }, "loaded the counts");
  }

  /** A date that is too late looks like a long stop, and the next snapshot drops the counts that have expired. */
  async #compareClock(paths: readonly string[]): Promise<void> {
    const times = await readTimes(paths);
    const longStop = times && this.clock.beginLoad(times);
    if (longStop === undefined) return;
    const remedy = await this.#folder.backUp(paths).then(
      (backup) =>
        `stop the service, correct it, and copy all files of ${backup} into ${this.#folder.path}`,
      (error) =>
        `correct it, and restore a backup; the service could not make one (${messageOf(error)})`,
    );
    this.#options.logger.warn(
      {},
      `${longStop}, so some may have expired; if the clock is wrong, ${remedy}`,
    );
  }

  /** Saves the counts of gossip too. Returns those that were loaded. */
  addGossip(lines: SavedLines): string[] {
    this.#gossip = lines;
    return this.#gossipLines;
  }

  /** Begins to save. */
  start(watcher: CountsWatcher): void {
    this.#gossipLines = [];
    this.clock.endLoad();
    this.#watcher = watcher;
    this.#startMs = this.#options.timers.now();
    this.#report();
  }

  /** Gives a sign of life, and saves. Neither waits for the other. Reports a failure, and never rejects. */
  readonly save = async (): Promise<void> => {
    await Promise.allSettled([this.#hold(), this.#save()]);
    await this.#opening;
    if (this.#next || this.#isFileGone || this.#hasHoldFailed) await this.#save();
  };

  /** Saves the changes so far, or joins the save that is in flight. */
  readonly #save = withoutOverlap(() =>
    this.#write().then(
      () => this.#report(),
      async (error) => {
        // Another service has taken the name, or the file was deleted to make room.
        if (error.code === "EEXIST" || (await this.#file?.isGone())) this.#fileIsGone();
        this.#report(error);
      },
    ),
  );

  /** Call it after the last request. */
  async close(): Promise<void> {
    const { timers, logger } = this.#options;
    const finish = async () => {
      // The first call may join a save that began before the last request, and the second may finish a failed one.
      if (this.#watcher) await this.save().then(this.save).then(this.save);
      await this.#replacing;
      await this.#file?.sync();
      this.#stopTimer?.();
      await this.#hold().finally(() => this.#file?.close());
      // Only a failed start ends without a drain.
      const hasServed = this.#watcher?.isStopping() ?? false;
      await this.#folder.release({
        hasServed,
        isEmpty: this.store.size === 0 && !this.#hasGossipLines,
      });
    };
    const failed = (error: unknown) =>
      logger.warn({ reason: messageOf(error) }, "the latest counts may not have been saved");
    if (!(await within(CLOSE_TIMEOUT_MS, timers, finish().catch(failed))))
      failed("the disk is too slow");
    this.#stopTimer?.();
  }

  readonly #hold = withoutOverlap(async () => {
    try {
      if (await this.#folder.hold(this.#watcher?.isStopping() ?? false)) this.#fileIsGone();
      this.#hasHoldFailed = false;
    } catch (error) {
      this.#hasHoldFailed = true;
      throw error;
    }
  });

  #fileIsGone(): void {
    if (!this.#isFileGone)
      this.#options.logger.warn(
        { folder: this.#folder.path },
        "the counts files were deleted or replaced; writing them again. To restore a backup, stop the service first",
      );
    this.#isFileGone = true;
  }

  /** Records the files that the next start will load. */
  async #list(paths: readonly string[]): Promise<void> {
    this.#folder.setFiles(paths);
    while (!this.#folder.hasWrittenFiles) await this.#hold();
  }

  /** Each call to the disk takes a tick of the event loop, which is long under overload. So it makes few in a row. */
  async #write(): Promise<void> {
    if (this.#hasHoldFailed) await this.#hold();
    const file = await this.#currentFile();
    // The changes take turns with the snapshot, so that a crash during a long one loses no more.
    do {
      const isGone = file.isGone();
      await this.#writeChanges(file);
      const endMs = this.#options.timers.now() + SAVE_EVERY_MS / 2;
      while (this.#snapshot && this.#options.timers.now() < endMs) await this.#writeSnapshot(file);
      if (await isGone) this.#fileIsGone();
      else await this.#pauseFor(file.recordSave(this.clock.stamp()));
    } while (this.#snapshot && !this.#isFileGone);
  }

  async #currentFile(): Promise<CountsFile> {
    const file = this.#file;
    if (file === undefined || this.#isFileGone) await this.#openNext();
    if (this.#next === undefined) return this.#continueFile(file!);
    file?.close().catch(() => undefined);
    this.#file = this.#next;
    this.#next = undefined;
    this.#isFileGone = false;
    this.#snapshot = this.#pages("snapshot");
    this.#snapshotBytes = 0;
    return this.#file;
  }

  /** A file that is due for replacement still gets the changes until the next one is open. */
  async #continueFile(file: CountsFile): Promise<CountsFile> {
    // A file that cannot be written is tried again. New ones would pile up on a full disk.
    await file.write();
    const hasDoubled = file.size > 2 * this.#snapshotBytes + LEAST_GROWTH_BYTES;
    const isBusy = this.#snapshot !== undefined || this.#replacing !== undefined;
    if (this.store.needsSnapshot || this.#gossip?.needsSnapshot || (hasDoubled && !isBusy)) {
      this.#opening = this.#openNext().catch(() => {
        // The next save tries again, and reports the error.
        this.#isFileGone = true;
      });
    }
    return file;
  }

  readonly #openNext = withoutOverlap(async () => {
    await this.#replacing;
    await this.#hold();
    const { paths, next } = await listFiles(this.#folder.path);
    await this.#list([...paths, next]);
    const file = new CountsFile(next);
    // A service that began without files has no earlier counts, so a crash during its first snapshot damages nothing.
    if (paths.length === 0 && this.#file === undefined) file.add(SNAPSHOT_END);
    // Created while the folder is still this service's own. If that fails, the first save tries again.
    await file.write().catch(() => undefined);
    this.#next?.close().catch(() => undefined);
    this.#next = file;
  });

  async #writeChanges(file: CountsFile): Promise<void> {
    const { timers } = this.#options;
    const startMs = timers.now();
    this.#changes ??= this.#pages("changes");
    while (this.#changes) {
      const shares = timers.now() - this.#savedMs < LATE_MS ? 1 : LATE_SHARES;
      if (this.#addSlice(file, this.#changes, shares).isDone) this.#changes = undefined;
      await this.#pauseFor(file.write());
    }
    this.#savedMs = startMs;
  }

  async #writeSnapshot(file: CountsFile): Promise<void> {
    const { isDone, bytes } = this.#addSlice(file, this.#snapshot!);
    this.#snapshotBytes += bytes;
    await this.#pauseFor(file.write());
    if (!isDone) return;
    // Rows that the snapshot has left to the changes must be in the file too.
    await this.#writeChanges(file);
    file.add(SNAPSHOT_END);
    await file.write();
    this.#snapshot = undefined;
    this.#replacing = this.#replaceEarlier(file)
      .catch((error) => this.#report(error))
      .finally(() => {
        this.#replacing = undefined;
      });
  }

  *#pages(kind: "snapshot" | "changes"): Pages {
    yield* this.store[kind]();
    for (const line of this.#gossip?.[kind]() ?? []) yield GOSSIP + line;
  }

  #addSlice(file: CountsFile, pages: Pages, shares = 1): { isDone: boolean; bytes: number } {
    const { timers } = this.#options;
    const endMs = timers.now() + Math.max(SLICE_MS, shares * this.#shareMs);
    let bytes = 0;
    do {
      const page = pages.next();
      if (page.done) return { isDone: true, bytes };
      bytes += file.add(page.value);
    } while (timers.now() < endMs);
    return { isDone: false, bytes };
  }

  /** Waits for the disk. The next slice depends only on the length of a tick: a slow disk must not delay requests. */
  async #pauseFor(work: Promise<unknown>): Promise<void> {
    const { timers } = this.#options;
    // It goes on at the end of a tick, so that the next pause is a whole one.
    [this.#shareMs] = await Promise.all([this.#pause(), work.then(() => nextTick(timers))]);
  }

  /** Runs beside the next saves, because a sync can take seconds. */
  async #replaceEarlier(file: CountsFile): Promise<void> {
    await file.sync();
    await this.#hold();
    if (this.#isFileGone) return;
    const { paths } = await listFiles(this.#folder.path);
    const earlier = paths.slice(0, Math.max(paths.indexOf(file.path), 0));
    for (const path of earlier) {
      const isDamaged = this.#faults.has(path) || this.#faults.has(this.#folder.path);
      await (isDamaged ? rename(path, `${path}.damaged`) : rm(path));
    }
    this.#folder.dropFiles(earlier);
  }

  #report(failure?: unknown): void {
    const { timers, directory } = this.#options;
    const isRecent = timers.now() - this.#startMs < DAMAGE_SHOWN_MS;
    const problems = Array.from(isRecent ? this.#faults : [], ([path, fault]) => {
      const rest = "the rest was loaded, and the file is renamed to *.damaged";
      return `some counts may be lost, because ${path} is damaged (${fault}); ${rest}`;
    });
    if (isRecent && this.clock.problem) problems.push(this.clock.problem);
    if (failure !== undefined) {
      const reason = (failure as NodeJS.ErrnoException).code ?? messageOf(failure);
      problems.unshift(
        `the counts cannot be saved in ${directory} (${reason}), so a restart would lose them; set data.directory ` +
          "to a writable directory with free space, or set data.counts to false",
      );
    }
    this.#watcher?.report(problems);
  }
}
