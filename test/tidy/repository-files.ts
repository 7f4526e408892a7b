// The files that the rules check: all that git does not ignore, whether or not they are committed.

import { execFileSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

export const ROOT = fileURLToPath(new URL("../..", import.meta.url));

/** Returns the paths of all files from the repository's directory, with slashes. */
export function allFiles(root = ROOT): string[] {
  if (existsSync(join(root, ".git"))) return listFiles(root, ".git");
  // A downloaded archive has no repository, but git needs one to apply .gitignore.
  const empty = mkdtempSync(join(tmpdir(), "tidegate-git-"));
  try {
    execFileSync("git", ["init", "--quiet", "--bare", empty]);
    return listFiles(root, empty);
  } finally {
    rmSync(empty, { recursive: true });
  }
}

function listFiles(root: string, repository: string): string[] {
  const list = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
  const output = execFileSync("git", [`--git-dir=${repository}`, "--work-tree=.", ...list], {
    cwd: root,
    encoding: "utf8",
  });
  // git lists a file with a conflict several times, and a deleted one until that is staged.
  return [...new Set(output.split("\0"))]
    .filter((path) => statSync(join(root, path), { throwIfNoEntry: false })?.isFile())
    .sort();
}

export function read(path: string): string {
  return readFileSync(join(ROOT, path), "utf8");
}

export function exists(path: string): boolean {
  return existsSync(join(ROOT, path));
}
