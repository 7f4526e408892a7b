// The file in which a node keeps the log of changes. It is replaced as a whole, so a crash never leaves a part.

import { readFile, rename, rm, writeFile } from "node:fs/promises";
import { TidegateError } from "tidegate";
import { messageOf } from "tidegate/validation";
import { drawBytes } from "../../base/random.ts";
import { type ChangeLog, parseLog } from "./change-log.ts";

/**
 * Returns undefined if there is no such file.
 * @throws TidegateError INVALID_OPTION if it cannot be read: without it, a node would lift blocks and overrides.
 */
export async function readChangeFile(path: string): Promise<ChangeLog | undefined> {
  try {
    return parseLog(await readFile(path, "utf8"));
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    const message =
      `changes.file ${path} cannot be read: ${messageOf(cause)}. ` +
      "Restore it, or remove it to start without its changes";
    throw new TidegateError("INVALID_OPTION", message, { field: "changes.file", cause });
  }
}

export async function writeChangeFile(path: string, text: string): Promise<void> {
  const temporary = `${path}.${drawBytes(6).toString("hex")}`;
  try {
    await writeFile(temporary, text, { mode: 0o600, flush: true });
    await rename(temporary, path);
  } catch (cause) {
    await rm(temporary).catch(() => undefined);
    const { code } = cause as NodeJS.ErrnoException;
    const remedy = "set changes.file or TIDEGATE_CHANGES_FILE to a file in a writable directory";
    throw new Error(`${path} cannot be written (${code}); ${remedy}`, { cause });
  }
}
