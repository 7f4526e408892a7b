// The admin token of a service whose configuration names no admin. It is kept in a file that only its owner can read.
// The file belongs to the user and not to a data directory, so that commands find it from any working directory.

import { linkSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { messageOf } from "tidegate/internal/platform";
import { drawBytes, type Logger } from "tidegate-control/base";
import { readTextFile } from "tidegate-schema/text";
import { createToken } from "./token.ts";

type Environment = Readonly<Record<string, string | undefined>>;

/** Returns the user's token, which it creates at the first start. If it cannot be saved, it lasts for this process. */
export function openLocalToken(environment: Environment, logger: Pick<Logger, "warn">): string {
  try {
    const file = findTokenFile(environment);
    if (file === undefined) throw new Error("neither XDG_STATE_HOME nor HOME is set");

    const token = readLocalToken(environment);
    if (token !== undefined) return token;

    createTokenFile(file);
    return readTokenFile(file);
  } catch (error) {
    logger.warn(
      { reason: messageOf(error) },
      "the admin token cannot be saved, so commands cannot find it; " +
        "set XDG_STATE_HOME to a writable directory, or set TIDEGATE_ADMIN_TOKEN",
    );
    return createToken();
  }
}

/** Returns undefined if this user has no valid token file. */
export function readLocalToken(environment: Environment): string | undefined {
  const file = findTokenFile(environment);
  try {
    return file === undefined ? undefined : readTokenFile(file);
  } catch {
    return undefined;
  }
}

/** Follows the XDG Base Directory Specification. Windows has LOCALAPPDATA instead. */
function findTokenFile({ XDG_STATE_HOME, LOCALAPPDATA, HOME }: Environment): string | undefined {
  const directory = XDG_STATE_HOME || LOCALAPPDATA || (HOME && join(HOME, ".local", "state"));
  return directory ? join(directory, "tidegate", "admin-token") : undefined;
}

function readTokenFile(file: string): string {
  const token = readTextFile(file).trim();
  if (/^[!-~]{16,}$/.test(token)) return token;
  throw new Error(`${file} holds no valid token; delete it to get a new one`);
}

/** Services may start at the same time. A link shows them only a whole file, and never replaces that of another. */
function createTokenFile(file: string): void {
  mkdirSync(dirname(file), { recursive: true, mode: 0o700 });

  const draft = `${file}.${drawBytes(8).toString("hex")}`;
  try {
    writeFileSync(draft, `${createToken()}\n`, { mode: 0o600, flag: "wx", flush: true });
    linkSync(draft, file);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EEXIST") throw error;
  } finally {
    rmSync(draft, { force: true });
  }
}
