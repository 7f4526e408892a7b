// A disk in memory behind node:fs/promises. A test decides how long each call takes and how much a write stores, and
// can copy a directory between any two changes. On a real disk, a seed would not give the same history twice.

import fs from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";
import type { TestContext } from "node:test";

/** The contents have a character for each byte. */
interface DiskFile {
  content: string;
  /** The content after a loss of power. */
  synced: string;
}

export interface DiskBehaviour {
  /** Other directories answer at once, and never fail. */
  readonly directory: string;
  /** Runs before each call. */
  delay(): Promise<void>;
  /** Returns how many bytes of a write are stored. With 0, the disk is full. */
  accept(bytes: number): number;
  /** Runs after each change of a file of counts. */
  changed(): void;
}

const errorOf = (code: string) => Object.assign(new Error(code), { code });

export class MemoryDisk {
  behaviour: DiskBehaviour | undefined;
  readonly #files = new Map<string, DiskFile>();
  #copies = 0;

  constructor(context: TestContext) {
    const files = this.#files;
    const calls = {
      open: (path: string, flags?: string) => this.#open(path, flags),
      mkdir: (path: string) => this.#call(path, () => {}),
      utimes: (path: string) => this.#call(path, () => {}),
      readdir: (path: string) => this.#call(path, () => this.namesIn(path)),
      readFile: (path: string) => this.#call(path, () => this.#find(path).content),
      stat: (path: string) =>
        this.#call(path, () => ({
          size: this.#find(path).content.length,
          mtimeMs: 1,
          ino: this.#find(path),
        })),
      writeFile: (path: string, content: string) =>
        this.#call(path, () => files.set(path, { content, synced: content })),
      rm: (path: string) => this.#change(path, () => files.delete(path)),
      rename: (path: string, to: string) =>
        this.#change(path, () => files.set(to, this.#find(path)).delete(path)),
    };
    const real = Object.entries(fs).filter(([name]) => name in calls);
    Object.assign(fs, calls);
    syncBuiltinESMExports();
    context.after(() => {
      Object.assign(fs, Object.fromEntries(real));
      syncBuiltinESMExports();
    });
  }

  namesIn(folder: string): string[] {
    const names = this.#below(folder).map(([path]) => path.slice(folder.length).split("/")[1]!);
    return [...new Set(names)].sort();
  }

  /** Whether a file of counts ends within a line. */
  hasCutLine(directory: string): boolean {
    return this.#below(directory).some(
      ([path, { content }]) => path.endsWith(".rows") && /[^\n]$/.test(content),
    );
  }

  /** Returns a new directory with the files that a crash (`content`) or a loss of power (`synced`) would leave. */
  copy(directory: string, kept: keyof DiskFile = "content"): string {
    const copy = `/copy-${this.#copies++}`;
    for (const [path, file] of this.#below(directory))
      this.#files.set(path.replace(directory, copy), { ...file, content: file[kept] });
    return copy;
  }

  remove(directory: string): void {
    for (const [path] of this.#below(directory)) this.#files.delete(path);
  }

  async #open(path: string, flags: string | undefined) {
    if (flags === "wx+") {
      await this.#change(path, () => {
        if (this.#files.has(path)) throw errorOf("EEXIST");
        this.#files.set(path, { content: "", synced: "" });
      });
    }
    const file = this.#find(path);
    let cursor = 0;
    const put = (bytes: Buffer, at: number) => {
      const before = file.content.slice(0, at).padEnd(at, "\0");
      file.content = before + bytes.toString("latin1") + file.content.slice(at + bytes.length);
      return { bytesWritten: bytes.length };
    };
    return {
      async read(
        buffer: Buffer,
        { offset, position = cursor }: { offset: number; position?: number },
      ) {
        const bytesRead = buffer.write(file.content.slice(position), offset, "latin1");
        cursor += bytesRead;
        return { bytesRead };
      },
      write: (bytes: Buffer, offset: number, length: number, at: number) =>
        this.#change(path, () => {
          const accepted = this.#behaviourOf(path)?.accept(length) ?? length;
          if (accepted === 0) throw errorOf("ENOSPC");
          return put(bytes.subarray(offset, offset + accepted), at);
        }),
      writev: (buffers: Buffer[], at: number) =>
        this.#change(path, () => put(Buffer.concat(buffers), at)),
      sync: () =>
        this.#change(path, () => {
          file.synced = file.content;
        }),
      stat: () => this.#call(path, () => ({ ino: file })),
      async close() {},
    };
  }

  async #call<Result>(path: string, work: () => Result): Promise<Result> {
    await this.#behaviourOf(path)?.delay();
    return work();
  }

  #change<Result>(path: string, work: () => Result): Promise<Result> {
    return this.#call(path, () => {
      const result = work();
      if (path.endsWith(".rows")) this.#behaviourOf(path)?.changed();
      return result;
    });
  }

  #behaviourOf(path: string): DiskBehaviour | undefined {
    return path.startsWith(`${this.behaviour?.directory}/`) ? this.behaviour : undefined;
  }

  #below(folder: string): [string, DiskFile][] {
    return [...this.#files].filter(([path]) => path.startsWith(`${folder}/`));
  }

  #find(path: string): DiskFile {
    const file = this.#files.get(path);
    if (file === undefined) throw errorOf("ENOENT");
    return file;
  }
}
