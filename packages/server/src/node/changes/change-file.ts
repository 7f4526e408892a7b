// The file in which a node keeps the log of changes: a line of JSON for the log's head, and one for each change. New
// changes are appended. Anything else replaces the file as a whole, so a crash cuts off the last line at most.
// The head has the size of the file up to the last confirmed change. A shorter file is damaged.
//
// Several processes may have the same path. Each appends only to a file that it has written, and deletes only files
// whose changes it has. If the path is taken, its file is `PATH.part-ID`. A start merges all of them.

import { existsSync, type Stats } from "node:fs";
import { type FileHandle, link, mkdir, open, rename, rm, stat } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { TidegateError } from "tidegate";
import { messageOf } from "tidegate/internal/options";
import { type Change, ChangeLog, DAMAGED, PAGE_BYTES, parseChange } from "tidegate-control";
import { drawBytes } from "tidegate-control/base";
import { namesIn } from "../../base/names-in.ts";

const FORMAT = 2;
/** A read starts again if another process has renamed a file. */
const MAX_READS = 10;

export class ChangeFile {
  readonly #path: string;
  /** A folder that was missing from the start is not created: it may be a volume that is not mounted. */
  readonly #hadFolder: boolean;
  readonly #rewritten: (() => void) | undefined;
  /** By path: the state of each file whose changes the log has. After a save, that is only its own. */
  #stamps = new Map<string, string>();
  /** The file's first line; undefined if the file must be replaced. */
  #head: string | undefined;
  #headAtStart = "";
  /** The log's list at the last save. The file has its first `#count` changes. */
  #changes: readonly Change[] = [];
  #count = 0;

  /** @param rewritten called after a file that was deleted or replaced is written again. */
  constructor(path: string, rewritten?: () => void) {
    this.#rewritten = rewritten;
    this.#path = path;
    this.#hadFolder = existsSync(dirname(path));
  }

  /**
   * Returns undefined if there is no such file.
   * @throws TidegateError INVALID_OPTION if it cannot be read: without it, a node would lift blocks and overrides.
   */
  async read(attempt = 1): Promise<ChangeLog | undefined> {
    const logs: ChangeLog[] = [];
    let path = this.#path;
    this.#stamps.clear();
    try {
      for (path of await this.#list()) {
        this.#stamps.set(path, stampOf(await stat(path)));
        logs.push(await readLog(path));
      }
    } catch (cause) {
      const { code } = cause as NodeJS.ErrnoException;
      if (code === "ENOENT" && attempt < MAX_READS) return this.read(attempt + 1);
      const message =
        `changes.file ${path} cannot be read: ${messageOf(cause)}. ` +
        "Restore it, or remove it to start without its changes";
      throw new TidegateError("INVALID_OPTION", message, { field: "changes.file", cause });
    }
    // The latest compaction goes first, so that an older file cannot bring dropped changes back.
    const [log, ...others] = logs.sort((a, b) => (a.compactedAt > b.compactedAt ? -1 : 1));
    if (log === undefined) return undefined;
    for (const change of others.flatMap(({ changes }) => changes))
      if (log.lacks(change)) log.add(change);
    this.#headAtStart = headOf(log);
    this.#changes = log.changes;
    this.#count = log.changes.length;
    return log;
  }

  /**
   * Writes the log, and the changes that it is about to get. Call it once at a time.
   * @throws Error with a remedy.
   */
  async save(log: ChangeLog, coming: readonly Change[] = []): Promise<void> {
    const { changes } = log;
    const head = headOf(log);
    const isSame = changes === this.#changes;
    const added = [...changes.slice(isSame ? this.#count : 0), ...coming];
    const isGone = await this.#isGone();
    if (
      !isGone &&
      added.length === 0 &&
      (this.#stamps.size === 0 || (isSame && head === (this.#head ?? this.#headAtStart)))
    )
      return;
    const canAppend = !isGone && isSame && head === this.#head;
    this.#head = undefined;
    const isAppended = canAppend && (await this.#append(added).catch(() => false));
    if (!isAppended) await this.#replace(head, [...changes, ...coming]);
    this.#head = head;
    this.#changes = changes;
    this.#count = changes.length + coming.length;
    if (isGone) this.#rewritten?.();
  }

  async #isGone(): Promise<boolean> {
    for (const [path, stamp] of this.#stamps)
      if (!(await isAt(path, stamp).catch(() => false))) return true;
    return false;
  }

  async #list(): Promise<string[]> {
    const folder = dirname(this.#path);
    const fileName = basename(this.#path);
    return (await namesIn(folder))
      .filter((name) => name === fileName || name.startsWith(`${fileName}.part-`))
      .map((name) => join(folder, name));
  }

  /** Returns false or rejects if the file was deleted or replaced. */
  async #append(changes: readonly Change[]): Promise<boolean> {
    const [path, before] = this.#stamps.entries().next().value!;
    this.#stamps.set(path, await writeLines(path, before, "", changes));
    return isAt(path, this.#stamps.get(path)!);
  }

  async #replace(head: string, changes: readonly Change[]): Promise<void> {
    const draft = this.#newPath("draft");
    const part = this.#newPath("part");
    let stamp: string;
    try {
      if (this.#hadFolder) await mkdir(dirname(draft), { recursive: true, mode: 0o700 });
      stamp = await writeLines(draft, undefined, `${startOf(0)}${head.slice(1)}\n`, changes);
      await rename(draft, part);
    } catch (cause) {
      await rm(draft).catch(() => undefined);
      const { code } = cause as NodeJS.ErrnoException;
      const remedy =
        "set data.directory to a writable directory, or set changes.file to a file in one";
      throw new Error(`${this.#path} cannot be written (${code}); ${remedy}`, { cause });
    }
    // The changes are saved. If one of the next steps fails, there is only a file too many.
    for (const earlier of this.#stamps) await this.#delete(...earlier).catch(() => undefined);
    // Unlike rename(), link() fails if the path is taken.
    const path = await link(part, this.#path)
      .then(() => rm(part))
      .then(
        () => this.#path,
        () => part,
      );
    this.#stamps = new Map([[path, stamp]]);
  }

  /** Deletes a file, unless it has changed. After the rename, its writer cannot confirm another change in it. */
  async #delete(path: string, stamp: string): Promise<void> {
    if (!(await isAt(path, stamp))) return;
    const aside = this.#newPath("part");
    await rename(path, aside);
    if (await isAt(aside, stamp)) await rm(aside);
  }

  #newPath(kind: "draft" | "part"): string {
    return `${this.#path}.${kind}-${drawBytes(6).toString("hex")}`;
  }
}

function headOf({ secret, compactedAt, home }: ChangeLog): string {
  return JSON.stringify({ format: FORMAT, secret, compactedAt, home });
}

function stampOf({ ino, size, mtimeMs }: Stats): string {
  return `${ino} ${size} ${mtimeMs}`;
}

async function isAt(path: string, stamp: string): Promise<boolean> {
  return stampOf(await stat(path)) === stamp;
}

async function readLog(path: string): Promise<ChangeLog> {
  let log: ChangeLog | undefined;
  let compactedAt = "";
  let size = 0;
  // A last line without its end is from a write that was never confirmed.
  let rest = "";
  const stream = (await open(path)).createReadStream({ encoding: "utf8" });
  for await (const piece of stream) {
    const lines = (rest + piece).split("\n");
    rest = lines.pop()!;
    for (const line of lines) {
      if (log === undefined) {
        const head = parseHead(line);
        log = new ChangeLog(head.secret);
        log.home = head.home;
        compactedAt = head.compactedAt;
        size = head.size;
        continue;
      }
      const change = parseChange(line);
      if (log.lacks(change)) log.add(change);
    }
  }
  if (log === undefined || stream.bytesRead < size) throw new Error(DAMAGED);
  return Object.assign(log, { compactedAt });
}

function parseHead(
  line: string,
): Pick<ChangeLog, "secret" | "compactedAt" | "home"> & { size: number } {
  try {
    const { format, secret, compactedAt, home, size = 0 } = JSON.parse(line);
    if (format === FORMAT && typeof secret === "string" && typeof compactedAt === "string")
      return { secret, compactedAt, home, size };
  } catch {
    // Its message would show the secret.
  }
  throw new Error(DAMAGED);
}

/** The start of a file's head. It has the same length for each size. */
function startOf(size: number): string {
  return `{"size":${String(size).padStart(12)},`;
}

/** Returns the position after the text. */
async function writeAt(file: FileHandle, position: number, text: string): Promise<number> {
  const bytes = Buffer.from(text);
  for (let done = 0; done < bytes.length; )
    done += (await file.write(bytes, done, bytes.length - done, position + done)).bytesWritten;
  return position + bytes.length;
}

/** Appends to the file with the stamp `before`, or creates one. Returns its new stamp. */
async function writeLines(
  path: string,
  before: string | undefined,
  start: string,
  changes: readonly Change[],
): Promise<string> {
  const file = await open(path, before ? "r+" : "wx", 0o600);
  const stats = await file.stat();
  if (before && before !== stampOf(stats)) {
    await file.close();
    throw new Error("another process has replaced the file");
  }
  try {
    let text = start;
    let size = stats.size;
    for (const change of changes) {
      text += `${JSON.stringify(change)}\n`;
      if (text.length < PAGE_BYTES) continue;
      size = await writeAt(file, size, text);
      text = "";
    }
    size = await writeAt(file, size, text);
    await file.sync();
    // After the sync, so that not even a loss of power leaves a head that states too much.
    await writeAt(file, 0, startOf(size));
    return stampOf(await file.stat());
  } catch (error) {
    // The changes are rejected, so a restart must not find some of them.
    await file.truncate(stats.size);
    throw error;
  } finally {
    await file.close();
  }
}
