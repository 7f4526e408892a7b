// The folder of a node has one database, unless replicas share the folder: they get tidegate-2.db, and so on.

import { readdirSync } from "node:fs";
import { join } from "node:path";

export function pathOf(folder: string, number: number): string {
  return join(folder, number === 1 ? "tidegate.db" : `tidegate-${number}.db`);
}

export function pathsIn(folder: string): string[] {
  try {
    return readdirSync(folder)
      .filter((name) => /^tidegate(-\d+)?\.db$/.test(name))
      .map((name) => join(folder, name));
  } catch (error) {
    // Rethrow permission errors: an unreadable folder may hold saved blocks.
    const { code } = error as NodeJS.ErrnoException;
    if (code !== "ENOENT" && code !== "ENOTDIR") throw error;
    return [];
  }
}
