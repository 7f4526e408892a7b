// A file of counts. Each line has a checksum and a page of the store's rows. Files are numbered: a later file overrides
// the earlier ones, as a later line does. The first line has the file's size at the last save, so a loss of whole lines
// shows too, and the times of that save.

import { type FileHandle, open, rm, stat } from "node:fs/promises";
import { join } from "node:path";
import { crc32 } from "node:zlib";
import { messageOf } from "tidegate/internal/options";
import { namesIn } from "../../base/names-in.ts";
import type { SaveTimes } from "./counts-clock.ts";

/** The page after the last one of a snapshot. */
export const SNAPSHOT_END = "end";
const SUM_CHARACTERS = 8;
const SIZE = "size ";
const NO_TIMES = { savedMs: 0, latestMs: 0 };
const HEAD_BYTES = headOf(0, NO_TIMES).length;
/** An idle service records the time this often. */
const IDLE_MS = 60_000;

/** Returns the paths of a folder's files, the oldest first, and the path of the next one. */
export async function listFiles(folder: string): Promise<{ paths: string[]; next: string }> {
  const names = await namesIn(folder);
  const numbers = names.map((name) => Number.parseInt(name, 10) || 0);
  const paths = names
    .filter((name) => /^\d+\.rows$/.test(name))
    .sort((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10))
    .map((name) => join(folder, name));
  return { paths, next: join(folder, `${Math.max(0, ...numbers) + 1}.rows`) };
}

/** Removes a file that a crash has left before its first write. It is the very first, or the one before it exists. */
export async function removeUnwritten(folder: string): Promise<void> {
  const { paths } = await listFiles(folder);
  const last = paths.length > 1 ? paths.at(-1)! : join(folder, "1.rows");
  if ((await stat(last)).size === 0) await rm(last);
}

/** Returns the times of the last save in some files; undefined if no first line has them. */
export async function readTimes(paths: readonly string[]): Promise<SaveTimes | undefined> {
  for (const path of paths.toReversed()) {
    const head = await open(path)
      .then((handle) => readHead(handle).finally(() => handle.close()))
      .catch(() => Buffer.of());
    const [, , size = 0, savedMs = 0, latestMs = 0] = head.toString().split(" ").map(Number);
    const times = { savedMs, latestMs };
    if (latestMs > 0 && head.equals(headOf(size, times))) return times;
  }
  return undefined;
}

/** Passes on each page that is intact. Returns the first fault of the file, if it has one. */
export async function readFile(
  path: string,
  read: (page: string) => void,
): Promise<string | undefined> {
  let fault: string | undefined;
  // One buffer serves all reads. It begins with the `kept` bytes of a line whose end is yet to come.
  let buffer = Buffer.allocUnsafe(2 ** 20);
  let kept = 0;
  let count = 0;
  let missing = 0;
  const readLine = (line: Buffer) => {
    count += 1;
    try {
      const page = line.subarray(SUM_CHARACTERS + 1);
      if (line.toString("latin1", 0, SUM_CHARACTERS) !== sumOf(page))
        throw new Error("its checksum is wrong");
      const text = page.toString();
      if (text.startsWith(SIZE)) missing += Number.parseInt(text.slice(SIZE.length), 10);
      else read(text);
    } catch (error) {
      fault ??= `line ${count} cannot be read: ${messageOf(error)}`;
    }
  };
  let handle: FileHandle | undefined;
  try {
    handle = await open(path);
    for (let read = 1; read > 0; ) {
      if (kept === buffer.length) buffer = Buffer.concat([buffer], 2 * kept);
      read = (await handle.read(buffer, { offset: kept })).bytesRead;
      missing -= read;
      let rest = buffer.subarray(0, kept + read);
      for (let end = rest.indexOf(10); end >= 0; end = rest.indexOf(10)) {
        readLine(rest.subarray(0, end));
        rest = rest.subarray(end + 1);
      }
      kept = rest.copy(buffer);
    }
  } catch (error) {
    return messageOf(error);
  } finally {
    await handle?.close().catch(() => undefined);
  }
  if (kept > 0 || count === 0) fault ??= "its end is missing";
  return fault ?? (missing > 0 ? `${missing} bytes are missing` : undefined);
}

export class CountsFile {
  readonly path: string;
  /** Its size in bytes, without the lines that are pending. */
  size = 0;
  #handle: FileHandle | undefined;
  #pending = [headOf(0, NO_TIMES)];
  #recordedSize = 0;
  #recordedTimes = NO_TIMES;

  constructor(path: string) {
    this.path = path;
  }

  /** Adds a page to the pending lines. Returns its size in bytes. */
  add(page: string): number {
    const bytes = Buffer.from(page);
    this.#pending.push(Buffer.from(`${sumOf(bytes)} `), bytes, Buffer.from("\n"));
    return bytes.length;
  }

  /** Writes the pending lines. If that fails, the next call goes on where this one has ended. */
  async write(): Promise<void> {
    while (this.#pending.length > 0) {
      this.#handle ??= await open(this.path, "wx+", 0o600);
      const bytes = Buffer.concat(this.#pending);
      const { bytesWritten } = await this.#handle.write(bytes, 0, bytes.length, this.size);
      this.size += bytesWritten;
      this.#pending = bytesWritten < bytes.length ? [bytes.subarray(bytesWritten)] : [];
    }
  }

  /** Updates the first line. Call it after write(), so that the line never states too much. */
  async recordSave(times: SaveTimes): Promise<void> {
    const isRecent = Math.abs(times.savedMs - this.#recordedTimes.savedMs) < IDLE_MS;
    if (this.#recordedSize === this.size && isRecent) return;
    await this.#handle!.writev([headOf(this.size, times)], 0);
    this.#recordedTimes = times;
    this.#recordedSize = this.size;
  }

  /** Whether the file was deleted, moved or overwritten: writes still succeed then. Not during recordSave(). */
  async isGone(): Promise<boolean> {
    const handle = this.#handle;
    if (handle === undefined) return false;
    const hasHead = this.size >= HEAD_BYTES;
    const expected = headOf(this.#recordedSize, this.#recordedTimes);
    return Promise.all([handle.stat(), stat(this.path), readHead(handle)]).then(
      ([own, found, head]) => own.ino !== found.ino || (hasHead && !head.equals(expected)),
      (error) => error.code === "ENOENT" || error.code === "ESTALE",
    );
  }

  async sync(): Promise<void> {
    await this.#handle?.sync();
  }

  async close(): Promise<void> {
    await this.#handle?.close();
  }
}

async function readHead(handle: FileHandle): Promise<Buffer> {
  const head = Buffer.alloc(HEAD_BYTES);
  await handle.read(head, { offset: 0, position: 0 });
  return head;
}

/** Returns a first line. All have the same length. */
function headOf(size: number, { savedMs, latestMs }: SaveTimes): Buffer {
  const page = SIZE + [size, savedMs, latestMs].map((n) => String(n).padStart(15, "0")).join(" ");
  return Buffer.from(`${sumOf(Buffer.from(page))} ${page}\n`);
}

function sumOf(bytes: Buffer): string {
  return crc32(bytes).toString(16).padStart(SUM_CHARACTERS, "0");
}
