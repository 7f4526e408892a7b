// The tests in test/outside run other programs, and take too long to run them all for every change. A script chooses
// those of the list ALWAYS, and adds those that the table BY_CHANGE names for a changed path. Both name files by a
// prefix. These tests check that choice, and which files count as changed.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { allFiles, ROOT } from "../../tidy/repository-files.ts";

const { findChangedFiles } = await import(`${ROOT}scripts/testing/changed-files.mjs`);
const { ALWAYS, BY_CHANGE, chooseOutsideTests } = await import(
  `${ROOT}scripts/testing/outside-tests.mjs`
);

/** The tests that run for every change. */
const alwaysRun: string[] = chooseOutsideTests([]);
const addedBy = (path: string): string[] =>
  chooseOutsideTests([path]).filter((file: string) => !alwaysRun.includes(file));

test("each path in the table exists", () => {
  const tests = [...ALWAYS, ...Object.values(BY_CHANGE).flat()].map(
    (name) => `test/outside/${name}`,
  );
  const files = allFiles();

  for (const prefix of [...Object.keys(BY_CHANGE), ...tests]) {
    const exists = files.some((file) => file.startsWith(prefix));
    assert.ok(exists, prefix);
  }
});

test("an unknown change runs the fixed set", () => {
  assert.ok(alwaysRun.includes("test/outside/stores/postgres.test.ts"));
  assert.deepEqual(addedBy("new-folder/deleted.md"), []);
});

const TESTS_BY_CHANGED_PATH = {
  "packages/tidegate/src/outgoing/limit-fetch.ts": ["models/charges", "models/gateway"],
  "docs/start/service.md": ["clients/languages", "project/site"],
  // A changed test adds itself, and a changed helper adds the tests of its folder.
  "test/outside/hosts/go.test.ts": ["hosts/go"],
  "test/outside/hosts/compare.ts": ["hosts/go", "hosts/javascript", "hosts/python"],
};

for (const [path, names] of Object.entries(TESTS_BY_CHANGED_PATH)) {
  test(`a change of ${path} adds its tests`, () => {
    assert.deepEqual(
      addedBy(path),
      names.map((name) => `test/outside/${name}.test.ts`),
    );
  });
}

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
