// The rules see a contributor's new files, but none of their tools.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { allFiles, read } from "./repository-files.ts";

const IGNORED = [
  "docs/.DS_Store",
  "clients/python/.venv/Lib.py",
  ".idea/Project.xml",
  "coverage/index.html",
  "packages/client/README.md",
];
const temporary = temporaryFolder("files");
/** In a hook of git, its variables name the real repository. */
const env = { PATH: process.env.PATH };

for (const kind of ["clone", "archive"]) {
  test(`${kind}: lists new files, but no ignored or deleted ones`, () => {
    const root = join(temporary, kind);
    for (const path of [...IGNORED, "kept.ts", "deleted.ts", "new/größe.ts"]) {
      mkdirSync(dirname(join(root, path)), { recursive: true });
      writeFileSync(join(root, path), "");
    }
    writeFileSync(join(root, ".gitignore"), read(".gitignore"));
    if (kind === "clone") {
      execFileSync("git", ["init", "--quiet"], { cwd: root, env });
      execFileSync("git", ["add", "kept.ts", "deleted.ts"], { cwd: root, env });
    }
    rmSync(join(root, "deleted.ts"));

    assert.deepEqual(allFiles(root), [".gitignore", "kept.ts", "new/größe.ts"]);
  });
}
