// The files that the rules check: the whole repository, except for installed and built files and git's own.

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join, relative, sep } from "node:path";
import { fileURLToPath } from "node:url";

export const ROOT = fileURLToPath(new URL("../..", import.meta.url));

const LEFT_OUT = new Set([
  "node_modules",
  "dist",
  ".git",
  "__pycache__",
  ".mypy_cache",
  ".ruff_cache",
]);
const BUILT_README = /^packages\/[^/]+\/README\.md$/;

/** Returns the paths of all files from the repository's directory, with slashes. */
export function allFiles(directory = ROOT): string[] {
  return readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
    const path = join(directory, entry.name);
    if (LEFT_OUT.has(entry.name)) return [];
    if (entry.isDirectory()) return allFiles(path);
    const file = relative(ROOT, path).split(sep).join("/");
    return BUILT_README.test(file) ? [] : [file];
  });
}

export function read(path: string): string {
  return readFileSync(join(ROOT, path), "utf8");
}

export function exists(path: string): boolean {
  return existsSync(join(ROOT, path));
}
