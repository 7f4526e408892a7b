// Which tests of test/outside run for a change, and which files count as changed.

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
const fixed: string[] = chooseOutsideTests([]);
const addedBy = (path: string): string[] =>
  chooseOutsideTests([path]).filter((file: string) => !fixed.includes(file));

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
  assert.ok(fixed.includes("test/outside/stores/postgres.test.ts"));
  assert.deepEqual(addedBy("new-folder/deleted.md"), []);
});

for (const [path, names] of Object.entries({
  "packages/tidegate/src/outgoing/limit-fetch.ts": ["models/charges", "models/gateway"],
  "docs/languages.md": ["clients/languages", "project/site"],
  "test/outside/hosts/go.test.ts": ["hosts/go"],
  "test/outside/hosts/compare.ts": ["hosts/go", "hosts/javascript", "hosts/python"],
})) {
  test(`a change of ${path} adds its tests`, () => {
    assert.deepEqual(
      addedBy(path),
      names.map((name) => `test/outside/${name}.test.ts`),
    );
  });
}

test("a change has the commits of its branch, and the files that are not committed yet", () => {
  const cwd = temporaryFolder("changes");

  assert.deepEqual(findChangedFiles("", cwd), []);

  const script = `git init -q -b main
    commit() { git add .; git -c user.name=Ada -c user.email=ada@example.com commit -qm change; }
    echo 1 > old; echo 2 > edited; commit; git branch topic
    touch only-on-main; commit
    git switch -q topic; mv old moved; commit
    echo 3 > edited; touch 'not added'`;
  execFileSync("sh", ["-ec", script], { cwd, env: { PATH: process.env.PATH } });

  assert.deepEqual(findChangedFiles("main", cwd), ["edited", "moved", "old", "not added"]);
  assert.deepEqual(findChangedFiles("", cwd), ["edited", "not added"]);
});
