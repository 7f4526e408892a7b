// The list of files that escape a linter or a type checker may only shrink.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "vitest";
import { UNCHECKED_FILES } from "../../scripts/lint/checked-files.ts";
import { exists, ROOT } from "./repository-files.ts";

const LIST = "scripts/lint/unchecked-files.txt";

const git = (...args: string[]) => spawnSync("git", args, { cwd: ROOT, encoding: "utf8" });

test("each unchecked file exists, so that no new file inherits its exemption", () => {
  const missing = UNCHECKED_FILES.filter((path) => !exists(path));
  assert.deepEqual(missing, [], `remove these from ${LIST}`);
});

// A downloaded archive has no history to compare with.
test("no file has joined the unchecked ones", { skip: !exists(".git") }, () => {
  const commits = git("log", "--format=%H", "--", LIST).stdout.split("\n").filter(Boolean);

  for (const commit of commits) {
    const earlier = git("show", `${commit}:${LIST}`).stdout.split("\n");
    const added = UNCHECKED_FILES.filter((path) => !earlier.includes(path));
    assert.deepEqual(added, [], `fix these files, and remove them from ${LIST}`);
  }
});
