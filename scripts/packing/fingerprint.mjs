// Tells whether the build of a package is up to date. Many tests pack the packages, and some do so at the same time.

import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { root } from "../setup/packages.mjs";
import { listWorkspaces } from "./workspaces.mjs";

const INPUTS = [
  "docs",
  "scripts",
  "package-lock.json",
  "tsconfig.base.json",
  "tsconfig.build.json",
];
/** A package is compiled against the sources of the others. */
const INPUTS_OF_EACH = [
  "src",
  "dashboard",
  "package.json",
  "tsconfig.build.json",
  "npm-readme.md",
  "scenarios",
  "scenario.schema.json",
];
/** They decide the links of the pages. */
const VARIABLES = ["GITHUB_SERVER_URL", "GITHUB_REPOSITORY", "GITHUB_REF_NAME"];

const sha256 = (data) => createHash("sha256").update(data).digest("hex");
const recordOf = (directory) =>
  join(root, "node_modules", ".cache", "built", sha256(join(root, directory)));

const inputsOf = ({ directory }) => INPUTS_OF_EACH.map((name) => join(directory, name));

/** The same for all packages, and no build changes them. */
let hashesOfFiles;

/** Returns a hash of everything that the build of a package reads. @param directory such as "packages/server". */
export function hashInputs(directory) {
  const { repository } = JSON.parse(readFileSync(join(root, directory, "package.json"), "utf8"));
  const variables = repository === undefined ? [] : VARIABLES.map((name) => process.env[name]);
  hashesOfFiles ??= [...INPUTS, ...listWorkspaces().flatMap(inputsOf)].map(hashPath);
  return sha256([variables, hashesOfFiles].join());
}

/** Whether the last build had these inputs, and nobody has changed its files since. */
export function isBuilt(directory, inputs) {
  const record = recordOf(directory);
  return existsSync(record) && readFileSync(record, "utf8") === inputs + hashOutputs(directory);
}

export function recordBuild(directory, inputs) {
  mkdirSync(dirname(recordOf(directory)), { recursive: true });
  writeFileSync(recordOf(directory), inputs + hashOutputs(directory));
}

const hashOutputs = (directory) =>
  hashPath(join(directory, "dist")) + hashPath(join(directory, "README.md"));

function hashPath(path) {
  const full = join(root, path);
  if (!existsSync(full)) return "";
  if (!statSync(full).isDirectory()) return sha256(readFileSync(full));
  return sha256(
    readdirSync(full)
      .map((name) => name + hashPath(join(path, name)))
      .join(),
  );
}
