// The file in which a node keeps the log of changes: a line of JSON for the log's head, and one for each change. New
// changes are appended. Anything else replaces the file as a whole, so a crash cuts off the last line at most.

import { constants, open, rename, rm } from "node:fs/promises";
import { TidegateError } from "tidegate";
import { messageOf } from "tidegate/validation";
import { drawBytes } from "../../base/random.ts";
import { PAGE_BYTES } from "../cluster/cluster.ts";
import { type Change, ChangeLog, DAMAGED, parseChange } from "./change-log.ts";

const FORMAT = 2;

export class ChangeFile {
  readonly #path: string;
  /** The file's first line; undefined if the file must be replaced. */
  #head: string | undefined;
  /** The log's list at the last save. The file has its first `#count` changes. */
  #changes: readonly Change[] = [];
  #count = 0;
  #exists = false;

  constructor(path: string) {
    this.#path = path;
  }

  /**
   * Returns undefined if there is no such file.
   * @throws TidegateError INVALID_OPTION if it cannot be read: without it, a node would lift blocks and overrides.
   */
  async read(): Promise<ChangeLog | undefined> {
    try {
      const log = await readLog(this.#path);
      this.#exists = true;
      this.#changes = log.changes;
      this.#count = log.changes.length;
      return log;
    } catch (cause) {
      if ((cause as NodeJS.ErrnoException).code === "ENOENT") return undefined;
      const message =
        `changes.file ${this.#path} cannot be read: ${messageOf(cause)}. ` +
        "Restore it, or remove it to start without its changes";
      throw new TidegateError("INVALID_OPTION", message, { field: "changes.file", cause });
    }
  }

  /**
   * Writes the log, and the changes that it is about to get. Call it once at a time.
   * @throws Error with a remedy.
   */
  async save(log: ChangeLog, coming: readonly Change[] = []): Promise<void> {
    const { secret, compactedAt, changes } = log;
    const head = JSON.stringify({ format: FORMAT, secret, compactedAt });
    const isSame = changes === this.#changes;
    const added = [...changes.slice(isSame ? this.#count : 0), ...coming];
    if (added.length === 0 && (!this.#exists || (isSame && head === (this.#head ?? head)))) return;
    const canAppend = isSame && head === this.#head;
    this.#head = undefined;
    const isAppended = canAppend && (await this.#append(added));
    if (!isAppended) await this.#replace(head, [...changes, ...coming]);
    this.#exists = true;
    this.#head = head;
    this.#changes = changes;
    this.#count = changes.length + coming.length;
  }

  /** Returns false if it fails, for example because the file was deleted. */
  #append(changes: readonly Change[]): Promise<boolean> {
    return writeLines(this.#path, constants.O_WRONLY | constants.O_APPEND, "", changes).then(
      () => true,
      () => false,
    );
  }

  async #replace(head: string, changes: readonly Change[]): Promise<void> {
    const temporary = `${this.#path}.${drawBytes(6).toString("hex")}`;
    try {
      await writeLines(temporary, "wx", `${head}\n`, changes);
      await rename(temporary, this.#path);
    } catch (cause) {
      await rm(temporary).catch(() => undefined);
      const { code } = cause as NodeJS.ErrnoException;
      const remedy =
        "set data.directory to a writable directory, or set changes.file to a file in one";
      throw new Error(`${this.#path} cannot be written (${code}); ${remedy}`, { cause });
    }
  }
}

async function readLog(path: string): Promise<ChangeLog> {
  let log: ChangeLog | undefined;
  let compactedAt = "";
  // A last line without its end is from a write that was never confirmed.
  let rest = "";
  for await (const piece of (await open(path)).createReadStream({ encoding: "utf8" })) {
    const lines = (rest + piece).split("\n");
    rest = lines.pop()!;
    for (const line of lines) {
      if (log === undefined) {
        const head = parseHead(line);
        [log, compactedAt] = [new ChangeLog(head.secret), head.compactedAt];
        continue;
      }
      const change = parseChange(line);
      if (log.lacks(change)) log.add(change);
    }
  }
  if (log === undefined) throw new Error(DAMAGED);
  return Object.assign(log, { compactedAt });
}

function parseHead(line: string): Pick<ChangeLog, "secret" | "compactedAt"> {
  try {
    const { format, secret, compactedAt } = JSON.parse(line);
    if (format === FORMAT && typeof secret === "string" && typeof compactedAt === "string")
      return { secret, compactedAt };
  } catch {
    // Its message would show the secret.
  }
  throw new Error(DAMAGED);
}

async function writeLines(
  path: string,
  flags: string | number,
  start: string,
  changes: readonly Change[],
): Promise<void> {
  const file = await open(path, flags, 0o600);
  const { size } = await file.stat();
  try {
    let text = start;
    for (const change of changes) {
      text += `${JSON.stringify(change)}\n`;
      if (text.length < PAGE_BYTES) continue;
      await file.writeFile(text);
      text = "";
    }
    await file.writeFile(text);
    await file.sync();
  } catch (error) {
    // The changes are refused, so a restart must not find some of them.
    await file.truncate(size);
    throw error;
  } finally {
    await file.close();
  }
}
