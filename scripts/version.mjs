// `npm version 1.2.3` sets the version of the repository's package.json, and then runs this script, which copies it to
// the packages, the chart, the manifests and the pages, and dates the changelog. Then npm commits and tags.

import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { listWorkspaces } from "./packing/workspaces.mjs";
import { root } from "./setup/packages.mjs";

const names = listWorkspaces()
  .map(({ manifest }) => manifest.name)
  .join("|");

/** The text before a version of Tidegate. Other software may have the same number. */
const BEFORE = [
  // The star is in a pattern for the packed files.
  new RegExp(`(Tidegate|${names})\\*?[-:/ ]`),
  new RegExp(`"(${names})": "`),
  new RegExp(`"name": "(${names})",\\s+"version": "`),
  /"packages\/tidegate": \{\s+"version": "/,
  /^(version|appVersion): /,
  /^version = "/,
  /app\.kubernetes\.io\/version: "/,
  /ln -sfn /,
];
/** These record the past. */
const HISTORY = /^(CHANGELOG\.md|docs\/(design\/|measurements\/|benchmarks\.md))/;

const git = (...args) => execFileSync("git", args, { cwd: root, encoding: "utf8" });
const read = (file) => readFileSync(join(root, file), "utf8");
const former = JSON.parse(read("packages/tidegate/package.json")).version;
const { version } = JSON.parse(read("package.json"));

const before = BEFORE.map(({ source }) => source).join("|");
const mention = new RegExp(`(?<=${before})${former.replace(/[.+]/g, "\\$&")}(?![\\d-])`, "gm");
const files = git("grep", "-I", "-l", "--fixed-strings", former).trim().split("\n");
for (const file of files.filter((name) => !HISTORY.test(name))) replace(file, mention, version);

// The changes of a pre-release stay unreleased.
if (!version.includes("-")) {
  const today = new Date().toISOString().slice(0, 10);
  replace("CHANGELOG.md", /^## Unreleased$/m, `$&\n\n## ${version} - ${today}`);
}
git("add", "--update");

function replace(file, pattern, replacement) {
  writeFileSync(join(root, file), read(file).replace(pattern, replacement));
}
