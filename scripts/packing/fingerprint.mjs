// Tells whether the build of a package is up to date. Many tests pack the packages, and some do so at the same time.
// After a build, a stamp file records the hashes of its inputs and outputs. A `directory` is like "packages/server".

import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { root } from "../setup/packages.mjs";
import { listWorkspaces } from "./workspaces.mjs";

const SHARED_INPUTS = [
  "docs",
  "scripts",
  "package-lock.json",
  "tsconfig.base.json",
  "tsconfig.build.json",
];
/** These count in every workspace, because a package is compiled against the sources of the others. */
const WORKSPACE_INPUTS = [
  "src",
  "dashboard",
  "package.json",
  "tsconfig.build.json",
  "npm-readme.md",
];
/** These environment variables decide where the links in a package's README lead. */
const LINK_VARIABLES = ["GITHUB_SERVER_URL", "GITHUB_REPOSITORY", "GITHUB_REF_NAME"];

/** The input files are the same for all packages, and no build changes them, so they are hashed once. */
let inputFileHashes;

/** Returns a hash of everything that the build of a package reads. */
export function hashInputs(directory) {
  inputFileHashes ??= listInputPaths().map(hashPath);

  const { repository } = JSON.parse(readFileSync(join(root, directory, "package.json"), "utf8"));
  const variables = repository === undefined ? [] : LINK_VARIABLES.map((name) => process.env[name]);
  return sha256([variables, inputFileHashes].join());
}

/** Whether the last build had these inputs, and nobody has changed its files since. */
export function isBuilt(directory, inputHash) {
  const file = stampFile(directory);
  return existsSync(file) && readFileSync(file, "utf8") === createStamp(directory, inputHash);
}

export function recordBuild(directory, inputHash) {
  const file = stampFile(directory);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, createStamp(directory, inputHash));
}

function listInputPaths() {
  const ofWorkspaces = listWorkspaces().flatMap(({ directory }) =>
    WORKSPACE_INPUTS.map((name) => join(directory, name)),
  );
  return [...SHARED_INPUTS, ...ofWorkspaces];
}

function stampFile(directory) {
  return join(root, "node_modules", ".cache", "built", sha256(join(root, directory)));
}

function createStamp(directory, inputHash) {
  return inputHash + hashPath(join(directory, "dist")) + hashPath(join(directory, "README.md"));
}

/** Hashes a file, or a folder with the names and contents of its entries. A missing path has an empty hash. */
function hashPath(path) {
  const fullPath = join(root, path);
  if (!existsSync(fullPath)) return "";
  if (!statSync(fullPath).isDirectory()) return sha256(readFileSync(fullPath));

  const entries = readdirSync(fullPath).map((name) => name + hashPath(join(path, name)));
  return sha256(entries.join());
}

const sha256 = (data) => createHash("sha256").update(data).digest("hex");
