// A test in a package stands at the path of its subject, so that a reader of a source file finds its tests.

import assert from "node:assert/strict";
import { test } from "vitest";
import { allFiles } from "./repository-files.ts";

/** Returns each test/x.test.ts and test/x.aspect.test.ts of a package that has neither src/x.ts nor a folder src/x. */
function testsWithoutSubject(files: readonly string[]): string[] {
  return files
    .filter((path) => /^packages\/[^/]+\/test\/.*\.test\.ts$/.test(path))
    .filter((path) => {
      const subject = path
        .replace("/test/", "/src/")
        .replace(/(\.[\w-]+)?(\.slow)?\.test\.ts$/, "");
      return !files.some((file) => file === `${subject}.ts` || file.startsWith(`${subject}/`));
    });
}

test("each test of a package is named after a source file or folder", () => {
  assert.deepEqual(testsWithoutSubject(allFiles()), []);
});

test("the rule reports a test with another name, or in another folder", () => {
  const pathOf = (name: string) => `packages/p/test/${name}.test.ts`;
  const right = ["calls/take", "calls/take.lists", "calls"].map(pathOf);
  const wrong = ["calls/take-lists", "take", "call"].map(pathOf);

  const reported = testsWithoutSubject(["packages/p/src/calls/take.ts", ...right, ...wrong]);

  assert.deepEqual(reported, wrong);
});
