// Finds the files of the change under test. They decide what is linted, and which tests of other programs run.

import { spawnSync } from "node:child_process";
import { root } from "../setup/packages.mjs";

/**
 * Returns the paths that were changed, added or deleted since this branch left `base`, committed or not. If git cannot
 * find that commit, only the uncommitted ones are known; outside a repository, none.
 */
export function findChangedFiles(base = process.env.TIDEGATE_TEST_BASE, directory = root) {
  const list = (command, ...args) => {
    const options = { cwd: directory, encoding: "utf8" };
    const { status, stdout } = spawnSync("git", [command, "-z", ...args], options);
    return status === 0 ? stdout.split("\0").slice(0, -1) : undefined;
  };
  const since = (commit) =>
    list("diff", "--name-only", "--no-renames", "--merge-base", commit, "--");
  const tracked = since(base || "origin/main");
  if (base && tracked === undefined)
    console.error(
      `TIDEGATE_TEST_BASE is ${base}, which this clone lacks. Fetch it to test its changes.`,
    );
  const untracked = list("ls-files", "--others", "--exclude-standard") ?? [];
  return [...(tracked ?? since("HEAD") ?? []), ...untracked];
}
