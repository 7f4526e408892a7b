// Applies the rules of this folder to every file of the repository, and checks that generated files are up to date.
// A rule returns its problems as sentences, so a failure lists each file and what is wrong with it. The rules' own
// tests are in rules.test.ts.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { WORKSPACES } from "tidegate-test-support/packed";
import { test } from "vitest";
import { commandProblems, linkProblems } from "./document-rules.ts";
import { entryPointProblems, type Manifest } from "./entry-points.ts";
import { algorithmProblems, lengthProblems, wordProblems } from "./file-rules.ts";
import { allFiles, exists, ROOT, read } from "./repository-files.ts";

const files = allFiles();
const isCode = (path: string) => /\.(tsx?|mjs|js|lua|proto|py|go)$/.test(path);
const isText = (path: string) =>
  /\.(tsx?|mjs|js|lua|proto|py|go|md|json|ya?ml)$/.test(path) &&
  !path.endsWith("package-lock.json");
/** Joined from Lua files by `npm run generate`. */
const REDIS_SCRIPTS = [
  "packages/tidegate/src/stores/redis/script.ts",
  "packages/tidegate/redis-script.lua",
  "packages/control/src/cluster/lua/scripts.ts",
  "packages/server/src/node/cluster/lua/scripts.ts",
];
const packages = WORKSPACES.map(({ directory }) => directory);
const manifestOf = (directory: string): Manifest => JSON.parse(read(`${directory}/package.json`));

/** Adds a test that applies a rule to each of these files. */
function testRule(
  name: string,
  paths: readonly string[],
  problemsOf: (path: string, text: string) => string[],
): void {
  test(name, () => {
    assert.ok(paths.length > 0, "the rule has files to look at");
    const problems = paths.flatMap((path) =>
      problemsOf(path, read(path)).map((problem) => `${path}: ${problem}`),
    );
    assert.deepEqual(problems, []);
  });
}

testRule(
  "files and lines are short",
  files.filter((path) => isCode(path) && !REDIS_SCRIPTS.includes(path)),
  lengthProblems,
);
testRule(
  "nothing is left unfinished, skipped or tied to one machine",
  files.filter(isText),
  (_path, text) => wordProblems(text),
);

/** The folders of the algorithms, and the counter that the windows share. */
const ARITHMETIC = /\/algorithms\/([\w-]+\/|window-count)/;
testRule(
  "an algorithm stays in its folder",
  files
    .filter((path) => /^packages\/[\w-]+\/src\/.*\.ts$/.test(path))
    .filter((path) => !ARITHMETIC.test(path) && !REDIS_SCRIPTS.includes(path)),
  (_path, text) => algorithmProblems(text),
);

for (const directory of packages) {
  const manifest = manifestOf(directory);
  const packageFiles = files
    .filter((path) => path.startsWith(`${directory}/`))
    .map((path) => path.replace(directory, "."));

  test(`${directory}: the entry points match the exports`, () => {
    assert.deepEqual(entryPointProblems(manifest, packageFiles), []);
  });
}

test("the Redis scripts have the current Lua files", () => {
  const { status, stderr } = spawnSync(process.execPath, ["scripts/generate/lua.mjs", "--check"], {
    cwd: ROOT,
    encoding: "utf8",
  });
  assert.equal(status, 0, stderr);
});

test("no ignored file is committed", () => {
  const args = ["ls-files", "--cached", "--ignored", "--exclude-standard"];
  assert.equal(spawnSync("git", args, { cwd: ROOT, encoding: "utf8" }).stdout, "");
});

const referable = { exists, read, scripts: Object.keys(manifestOf(".").scripts ?? {}) };
const documents = files.filter((path) => path.endsWith(".md"));
testRule("links in documents resolve", documents, (path, text) =>
  linkProblems(path, text, referable),
);
testRule("commands and files quoted in documents exist", documents, (_path, text) =>
  commandProblems(text, referable),
);

// `npm start` installs the `dependencies` of every workspace. A filter does not help: npm would still install the
// frameworks among them, because they are optional peers of the library.
test("the workspaces of the benchmarks, examples and tests have only devDependencies", () => {
  const workspaces: string[] = JSON.parse(read("package.json")).workspaces;

  const belongsToService = (path: string) =>
    path.startsWith("packages/") || path === "scripts/runtime";

  for (const folder of workspaces.filter((path) => !belongsToService(path))) {
    const names = Object.keys(manifestOf(folder).dependencies ?? {});
    assert.deepEqual(
      names,
      [],
      `npm start would install these: make them devDependencies of ${folder}`,
    );
  }
});

// The scripts install with `npm install --no-save`, which would hide a lock file that is out of date.
test("package-lock.json has the dependencies of each package.json", () => {
  const locked = JSON.parse(read("package-lock.json")).packages;
  // The workspaces, and the root under the name "".
  const folders = Object.keys(locked).filter((path) => !path.includes("node_modules/"));

  for (const folder of folders) {
    const manifest = JSON.parse(read(`${folder || "."}/package.json`));
    for (const field of ["dependencies", "devDependencies"]) {
      const remedy = `${field} of ${folder || "the root"} differ: run npm install`;
      assert.deepEqual(locked[folder][field] ?? {}, manifest[field] ?? {}, remedy);
    }
  }
});
