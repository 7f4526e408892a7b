// An interrupted release run continues with the results that it has recorded, but only on the same checkout.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { ROOT } from "../../tidy/repository-files.ts";

const { openResults, readResults, recordResult } = await import(
  `${ROOT}scripts/testing/release-results.mjs`
);

const RESULTS = [
  { step: "a.test.ts", hasPassed: true },
  { step: "b.test.ts", hasPassed: false },
];
const COMMIT =
  "git add . && git -c user.name=Test -c user.email=test@example.com commit -qm change";

/** Records results in a new repository, runs a command there, and returns the results that count afterwards. */
function resultsAfter(command: string): unknown {
  const cwd = temporaryFolder("checkout");
  const folder = join(temporaryFolder("release"), "results");
  const run = (script: string) =>
    execFileSync("sh", ["-ec", script], { cwd, env: { PATH: process.env.PATH } });
  run(`git init -q -b main; echo ignored > .gitignore; echo 1 > tracked; ${COMMIT}; echo 1 > new`);

  for (const result of RESULTS) recordResult(openResults(folder, cwd), result);
  run(command);
  return readResults(openResults(folder, cwd));
}

test("successes and failures both stay while only ignored files change", () => {
  assert.deepEqual(resultsAfter("echo 1 > ignored"), RESULTS);
});

test.for([
  { change: "an edit", command: "echo 2 > tracked" },
  { change: "an edit of an untracked file", command: "echo 2 > new" },
  { change: "a further file", command: "touch further" },
  { change: "a commit", command: COMMIT },
])("$change discards the results", ({ command }) => {
  assert.deepEqual(resultsAfter(command), []);
});
