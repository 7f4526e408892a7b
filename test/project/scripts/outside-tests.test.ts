// The tests in test/outside run other programs, and take too long to run them all for every change. A script chooses a
// fixed set, and adds the changed test files. These tests check that choice, and which files count as changed.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { exists, ROOT } from "../../tidy/repository-files.ts";

const { findChangedFiles } = await import(`${ROOT}scripts/testing/changed-files.mjs`);
const { ALWAYS, chooseOutsideTests } = await import(`${ROOT}scripts/testing/outside-tests.mjs`);

test("each file of the fixed set exists", () => {
  assert.deepEqual(
    ALWAYS.filter((file: string) => !exists(file)),
    [],
  );
});

test("a change of sources, pages or helpers runs only the fixed set", () => {
  const changed = ["packages/tidegate/src/index.ts", "README.md", "test/outside/hosts/compare.ts"];

  assert.deepEqual(chooseOutsideTests(changed), ALWAYS);
});

test("a changed test file runs too, once, unless it was deleted", () => {
  const added = "test/outside/hosts/go.test.ts";
  const changed = [added, ALWAYS[0], "test/outside/hosts/deleted.test.ts"];

  assert.deepEqual(chooseOutsideTests(changed), [...ALWAYS, added]);
});

/**
 * Creates a repository on the branch "topic", which has one commit that renames "old" to "moved". Since it branched
 * off, main has gained a file. The files "edited" and "not added" have changes that are not committed.
 */
function createRepositoryOnBranch(cwd: string): void {
  const script = `git init -q -b main
    commit() { git add .; git -c user.name=Ada -c user.email=ada@example.com commit -qm change; }
    echo 1 > old; echo 2 > edited; commit; git branch topic
    touch only-on-main; commit
    git switch -q topic; mv old moved; commit
    echo 3 > edited; touch 'not added'`;
  execFileSync("sh", ["-ec", script], { cwd, env: { PATH: process.env.PATH } });
}

const NO_BASE_BRANCH = "";

test("a folder without a repository has no changes", () => {
  assert.deepEqual(findChangedFiles(NO_BASE_BRANCH, temporaryFolder("changes")), []);
});

test("a change has the commits of its branch, and the files that are not committed yet", () => {
  const cwd = temporaryFolder("changes");
  createRepositoryOnBranch(cwd);

  assert.deepEqual(findChangedFiles("main", cwd), ["edited", "moved", "old", "not added"]);
  assert.deepEqual(findChangedFiles(NO_BASE_BRANCH, cwd), ["edited", "not added"]);
});
