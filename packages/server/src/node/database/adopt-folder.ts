// A node's folder is named after its port. If the port has changed, the node takes its earlier folder along. These
// functions block, so they run only in the database's thread.

import { readdirSync, renameSync, rmSync } from "node:fs";
import { basename, join } from "node:path";
import { lockLatest, tryLock } from "./database-files.ts";
import { pathsIn } from "./database-paths.ts";

/**
 * If `folder` has no data, renames an unused folder of another port to it. Returns that folder's earlier path.
 * @throws Error with the reason if the node would start without data that may be its own.
 */
export function adoptFolder(folder: string, siblings: readonly string[]): string | undefined {
  if (hasData(folder)) return undefined;

  const candidates = siblings.filter((sibling) => pathsIn(sibling).length > 0);
  if (candidates.length === 0) return undefined;

  const earlier = requireOnlyUnused(folder, candidates);

  // A start that could not open its ports leaves a folder with only locks.
  rmSync(folder, { recursive: true, force: true });
  renameSync(earlier, folder);
  return earlier;
}

function requireOnlyUnused(folder: string, candidates: readonly string[]): string {
  const [only, ...others] = candidates;
  if (only === undefined || others.length > 0) {
    const names = candidates.map((path) => basename(path)).join(", ");
    throw new Error(
      `each of ${names} may have its counts; rename the right one to ${basename(folder)}`,
    );
  }

  // This waits for a service that is stopping.
  lockLatest(only)?.lock?.close();
  if (isUnused(only)) return only;
  throw new Error(`another service is running with the counts in ${basename(only)}; stop it first`);
}

/** Whether no service is starting or running in the folder. */
function isUnused(folder: string): boolean {
  return [join(folder, "start"), ...pathsIn(folder)].every((path) => {
    const file = tryLock(path);
    file?.lock?.close();
    return file !== undefined;
  });
}

function hasData(folder: string): boolean {
  try {
    return readdirSync(folder).some((name) => !name.endsWith("-lock"));
  } catch (error) {
    // We leave a folder alone that we cannot read. Opening its database reports the fault.
    return (error as NodeJS.ErrnoException).code !== "ENOENT";
  }
}
