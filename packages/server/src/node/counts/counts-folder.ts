// Gives each running service a folder of its own for its counts: `counts`, `counts-2`, and so on. Containers may share
// a volume and a port. Node has no file locks, and containers cannot see each other's processes. So the owner of a
// folder touches a file in it.

import {
  cp,
  mkdir,
  readdir,
  readFile,
  rename,
  rm,
  stat,
  utimes,
  writeFile,
} from "node:fs/promises";
import { hostname } from "node:os";
import { basename, join } from "node:path";
import { drawBytes, type Logger, type Timers, toMs } from "tidegate-control/base";

/** The content of the file `owner`. After an orderly stop, it has only the name and the files. */
interface Owner {
  /** A service prefers the folder that has its name. */
  readonly name?: string;
  /** The files of counts that belong together. A backup that is copied over the folder brings its own list. */
  readonly files?: readonly string[] | undefined;
  readonly id?: string;
  readonly host?: string;
  readonly pid?: number;
  /** That of the folder. A copy has another one. */
  readonly inode?: number | undefined;
  readonly isStopping?: boolean;
}

export interface SurveyedFolder extends Pick<Owner, "name" | "files"> {
  readonly path: string;
  readonly isFree: boolean;
}

/** An owner that has not touched its file for this long has crashed. */
const SILENCE_MS = 2_000;
/** The longest wait for an owner that is stopping. */
const STOP_MS = 30_000;
const POLL_MS = 50;

export class CountsFolder {
  path = "";
  readonly #directory: string;
  readonly #timers: Timers;
  #own: Owner;
  /** The list that the file `owner` had at the last hold(). */
  #heldFiles: Owner["files"];
  /** The owner that this service replaces. Undefined if the folder is new. */
  #former: Owner | undefined;
  #isClaimed = false;
  #hasReplaced = false;

  constructor(directory: string, name: string, timers: Timers) {
    this.#directory = directory;
    this.#timers = timers;
    this.#own = { name, id: drawBytes(8).toString("hex"), host: hostname(), pid: process.pid };
  }

  /** Whether the files were copied over others, or while their service ran. Call hold() first. */
  get isCopy(): boolean {
    const inode = this.#former?.inode;
    return this.#hasReplaced || (inode !== undefined && inode !== (this.#own.inode ?? inode));
  }

  get isAfterCrash(): boolean {
    return this.#former?.id !== undefined;
  }

  /**
   * Chooses a free folder: that of the same name, or else the one used last, or else a new one. Writes nothing.
   * @returns whether it is a new one although there are others.
   */
  async choose(): Promise<boolean> {
    const folders = await Promise.all((await this.#list()).map(readOwner));
    const isOwn = ({ name }: Owner) => Number(name === this.#own.name);
    folders.sort((a, b) => isOwn(b) - isOwn(a) || b.touchedMs - a.touchedMs);
    const areFree = folders.map((folder) => this.#becomesFree(folder));
    for (const [index, folder] of folders.entries()) {
      if (!(await areFree[index])) continue;
      this.path = folder.path;
      this.#former = folder;
      this.#own = { ...this.#own, files: folder.files };
      return false;
    }
    this.path = await this.#unused();
    return folders.length > 0;
  }

  /** Sets the list of files. The next hold() writes it. */
  setFiles(paths: readonly string[]): void {
    this.#own = { ...this.#own, files: paths.map((path) => basename(path)) };
  }

  dropFiles(paths: readonly string[]): void {
    this.setFiles(this.#own.files!.filter((name) => !paths.includes(join(this.path, name))));
  }

  get hasWrittenFiles(): boolean {
    return String(this.#heldFiles) === String(this.#own.files);
  }

  /** Sets aside the files that were in the folder before a backup was copied over it. Returns the others. */
  async withoutReplaced(paths: readonly string[], logger: Logger): Promise<string[]> {
    const replaced = unlisted(paths, this.#own.files);
    this.#hasReplaced = replaced.length > 0;
    for (const path of replaced) await rename(path, `${path}.replaced`).catch(() => undefined);
    const loaded = paths.filter((path) => !replaced.includes(path));
    if (replaced.length > 0)
      logger.warn(
        { loaded: loaded.join(), replaced: replaced.join() },
        'a backup was copied over the counts: loading the files listed in "owner", and renaming the others to ' +
          "*.replaced",
      );
    return loaded;
  }

  /** Returns all folders. Writes nothing. */
  async survey(): Promise<SurveyedFolder[]> {
    const folders = await Promise.all((await this.#list()).map(readOwner));
    return Promise.all(
      folders.map(async (folder) => ({ ...folder, isFree: await this.#becomesFree(folder) })),
    );
  }

  /** Replaces the folder's backup with a copy of some files. Returns its path. */
  async backUp(paths: readonly string[]): Promise<string> {
    const backup = `${this.path}.backup`;
    await rm(backup, { recursive: true, force: true });
    await mkdir(backup, 0o700);
    for (const path of paths) await cp(path, join(backup, basename(path)));
    const owner = { name: this.#own.name, files: await readdir(backup) };
    await writeFile(join(backup, "owner"), JSON.stringify(owner));
    return backup;
  }

  /**
   * Shows that this service is alive. Call it every 500 ms, once at a time. If another service has taken the folder, as
   * while this process was frozen, it moves to a new one.
   * @returns whether the files of this service are gone: it has moved, or the folder was deleted or replaced.
   */
  async hold(isStopping: boolean): Promise<boolean> {
    const found = await readOwner(this.path);
    if (found.id === this.#own.id) {
      const seconds = toMs(this.#timers.timestamp()) / 1_000;
      // In this order: after a touch without `isStopping`, a new service would not wait for this one.
      if (isStopping && !found.isStopping) await this.#write({ ...this.#own, isStopping });
      await utimes(join(this.path, "owner"), seconds, seconds);
      this.#heldFiles = found.files;
      if (!this.hasWrittenFiles) await this.#write({ ...this.#own, isStopping });
      return false;
    }
    const wasClaimed = this.#isClaimed;
    // An earlier run of this service is no rival: its file comes from a backup.
    const isBackup = found.name === this.#own.name && (found.id === undefined || hasEnded(found));
    const isTaken = wasClaimed
      ? found.touchedMs > 0 && !isBackup
      : found.id && found.id !== this.#former?.id;
    if (isTaken) {
      this.path = await this.#unused();
      this.#former = undefined;
    }
    await mkdir(this.path, { recursive: true, mode: 0o700 });
    const inode = (await stat(this.path).catch(() => undefined))?.ino;
    this.#own = { ...this.#own, inode };
    await this.#write(this.#own);
    this.#isClaimed = true;
    return wasClaimed || Boolean(isTaken);
  }

  /**
   * A service that could not start must not leave its name in a folder. Its port is often in use by another service of
   * that name, which would choose the wrong folder at its next start.
   */
  async release({ hasServed, isEmpty }: { hasServed: boolean; isEmpty: boolean }): Promise<void> {
    if ((await readOwner(this.path)).id !== this.#own.id) return;
    const owner = hasServed ? this.#own : this.#former;
    if (owner === undefined && isEmpty) await rm(this.path, { recursive: true });
    else await this.#write({ name: (owner ?? this.#own).name!, files: this.#own.files });
  }

  async #write(owner: Owner): Promise<void> {
    const draft = join(this.path, `owner.${this.#own.id}`);
    await writeFile(draft, JSON.stringify(owner), { mode: 0o600 });
    await rename(draft, join(this.path, "owner"));
    this.#heldFiles = owner.files;
  }

  async #becomesFree(first: Awaited<ReturnType<typeof readOwner>>): Promise<boolean> {
    const timers = this.#timers;
    const startMs = timers.now();
    let last = first;
    let lastMs = startMs;
    while (last.id !== undefined && !hasEnded(last) && timers.now() - lastMs < SILENCE_MS) {
      await new Promise<void>((resolve) => timers.after(POLL_MS, resolve));
      const next = await readOwner(first.path);
      if (next.touchedMs === last.touchedMs && next.id === last.id) continue;
      // A service that is stopping has closed its ports, but has yet to save its last counts.
      if (next.id !== undefined && (!next.isStopping || timers.now() - startMs > STOP_MS))
        return false;
      last = next;
      lastMs = timers.now();
    }
    return true;
  }

  async #list(): Promise<string[]> {
    const names = await readdir(this.#directory).catch(() => []);
    const folders = names.filter((name) => /^counts(-\d+)?$/.test(name));
    return folders.map((name) => join(this.#directory, name));
  }

  async #unused(): Promise<string> {
    const paths = await this.#list();
    for (let number = 1; ; number += 1) {
      const path = join(this.#directory, number === 1 ? "counts" : `counts-${number}`);
      if (!paths.includes(path)) return path;
    }
  }
}

/** Returns the paths that are not on the list. A list is ignored if none of its files exists. */
export function unlisted(paths: readonly string[], files: Owner["files"]): string[] {
  const others = paths.filter((path) => !files?.includes(basename(path)));
  return others.length < paths.length ? others : [];
}

/** A folder without the file has no owner, and was never touched. */
async function readOwner(path: string): Promise<Owner & { path: string; touchedMs: number }> {
  const file = join(path, "owner");
  try {
    const touchedMs = (await stat(file)).mtimeMs;
    return { ...JSON.parse(await readFile(file, "utf8")), path, touchedMs };
  } catch {
    return { path, touchedMs: 0 };
  }
}

/** Spares the wait after a crash, if the owner was a process of this machine. */
function hasEnded({ host, pid }: Owner): boolean {
  try {
    return host === hostname() && !process.kill(pid!, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "ESRCH";
  }
}
