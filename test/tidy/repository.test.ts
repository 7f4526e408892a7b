// Applies the rules to the repository. The rules' own tests are in rules.test.ts.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { basename } from "node:path";
import { test } from "node:test";
import { WORKSPACES } from "tidegate-test-support/packed";
import { columnProblems, commandProblems, linkProblems } from "./document-rules.ts";
import {
  callProblems,
  exportProblems,
  functionProblems,
  lengthProblems,
  nameProblems,
  openingProblems,
  sleepProblems,
  wordProblems,
} from "./file-rules.ts";
import {
  cycleProblems,
  deadFiles,
  dependencyProblems,
  directionProblems,
  entryPointProblems,
  entryPointsOf,
  type Manifest,
  missingFiles,
  undeclaredPackages,
} from "./import-rules.ts";
import { allFiles, exists, ROOT, read } from "./repository-files.ts";

const files = allFiles();
const isSource = (path: string) => /^packages\/[^/]+\/src\/.*\.ts$/.test(path);
const isCode = (path: string) => /\.(ts|mjs|js)$/.test(path);
const isTypeScript = (path: string) => path.endsWith(".ts");
const isText = (path: string) =>
  /\.(ts|mjs|js|lua|proto|py|go|md|json|ya?ml)$/.test(path) && !path.endsWith("package-lock.json");
/** Joined from Lua files by `npm run lua`. */
const REDIS_SCRIPTS = [
  "packages/tidegate/src/stores/redis/script.ts",
  "packages/tidegate/redis-script.lua",
];
const packages = WORKSPACES.map(({ directory }) => directory);
const manifestOf = (directory: string): Manifest => JSON.parse(read(`${directory}/package.json`));

function holds(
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

holds("names are kebab-case", files, nameProblems);
holds(
  "files and lines are short",
  files.filter(
    (path) => (isCode(path) || /\.(lua|proto|py|go)$/.test(path)) && !REDIS_SCRIPTS.includes(path),
  ),
  (_path, text) => lengthProblems(text),
);
holds("functions are short", files.filter(isTypeScript), (_path, text) => functionProblems(text));
holds(
  "only some files use time, chance, environment and terminal",
  files.filter(isSource),
  callProblems,
);
holds("tests do not sleep", files.filter(isTypeScript), sleepProblems);
holds("exports are explicit and named", files.filter(isSource), (_path, text) =>
  exportProblems(text),
);
holds("sources open with a description", files.filter(isSource), (_path, text) =>
  openingProblems(text),
);
holds(
  "nothing is left unfinished, skipped or tied to one machine",
  files.filter(isText),
  (_path, text) => wordProblems(text),
);

holds("imports point down", files.filter(isCode), directionProblems);

test("imports name existing files and form no cycles", () => {
  const sources = new Map(files.filter(isCode).map((path) => [path, read(path)]));
  assert.deepEqual(missingFiles(sources, exists), []);
  assert.deepEqual(cycleProblems(sources), []);
});

for (const directory of packages) {
  const manifest = manifestOf(directory);
  const own = files.filter((path) => path.startsWith(`${directory}/`));
  const relative = own.map((path) => path.replace(directory, "."));

  test(`${directory}: dependencies point down`, () => {
    assert.deepEqual(dependencyProblems(manifest), []);
  });

  test(`${directory}: the entry points match the exports`, () => {
    assert.deepEqual(entryPointProblems(manifest, relative), []);
  });

  test(`${directory}: every source file is reachable from an entry point or a command`, () => {
    const kept = own.filter(
      (path) => path.startsWith(`${directory}/src/`) || path.startsWith(`${directory}/bin/`),
    );
    // The Redis script has all Lua files, see scripts/lua.mjs.
    const sources = new Map(
      kept.filter((path) => !path.endsWith(".lua")).map((path) => [path, read(path)]),
    );
    const entries = [...entryPointsOf(manifest), ...Object.values(manifest.bin ?? {})];
    const roots = entries.map((entry) => `${directory}/${entry.replace(/^\.\//, "")}`);
    assert.deepEqual(deadFiles(roots, sources), []);
  });

  holds(`${directory}: imported packages are declared`, own.filter(isSource), (_path, text) =>
    undeclaredPackages(text, manifest),
  );
}

test("the Redis script has the current Lua files", () => {
  const { status, stderr } = spawnSync(process.execPath, ["scripts/lua.mjs", "--check"], {
    cwd: ROOT,
    encoding: "utf8",
  });
  assert.equal(status, 0, stderr);
});

test("no ignored file is committed", () => {
  const args = ["ls-files", "--cached", "--ignored", "--exclude-standard"];
  assert.equal(spawnSync("git", args, { cwd: ROOT, encoding: "utf8" }).stdout, "");
});

holds(
  "random tests take fast-check with its fixed seed",
  files.filter((path) => isTypeScript(path) && path !== "test/support/fast-check.ts"),
  (_path, text) =>
    /^import .* from "fast-check"/m.test(text) ? ["import tidegate-test-support/fast-check"] : [],
);

const referable = { exists, read, scripts: Object.keys(manifestOf(".").scripts ?? {}) };
const documents = files.filter((path) => path.endsWith(".md"));
holds("links in documents resolve", documents, (path, text) => linkProblems(path, text, referable));
holds("commands and files quoted in documents exist", documents, (_path, text) =>
  commandProblems(text, referable),
);
holds("lines of prose are short", documents, (_path, text) => columnProblems(text));

test("the index of decisions lists each one by its title", () => {
  const expected = documents
    .filter((path) => /^docs\/decisions\/\d/.test(path))
    .map((path) => `- [${/^# (.*)/.exec(read(path))?.[1]}](${basename(path)})`);
  const lines = read("docs/decisions/README.md").split("\n");
  const missing = expected.filter((line) => !lines.includes(line));
  assert.deepEqual(missing, []);
});
