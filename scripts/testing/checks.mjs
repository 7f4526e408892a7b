// The checks that read the code without running it. Both functions resolve with whether all checks have passed.

import { existsSync } from "node:fs";
import { join } from "node:path";
import { root } from "../setup/packages.mjs";
import { findChangedFiles } from "./changed-files.mjs";
import { runNode } from "./run-node.mjs";

/** More paths than this may not fit on a command line. */
const MAX_PATHS = 300;

const typeCheck = (project) => ({
  title: `Types (${project})`,
  program: "node_modules/typescript/bin/tsc",
  // With several threads, each would check the shared types again.
  args: ["-p", project, "--singleThreaded"],
});

const biomeCheck = (paths) => ({
  title: "Lint and format (biome)",
  program: "node_modules/@biomejs/biome/bin/biome",
  args: ["check", "--error-on-warnings", "--no-errors-on-unmatched", ...paths],
});

const LUA_FORMAT = {
  title: "Format of Lua (StyLua)",
  program: "node_modules/@johnnymorganz/stylua-bin/run.js",
  args: ["--check", "packages/tidegate/src", "packages/control/src", "packages/server/src"],
};

const TYPES = [
  typeCheck("tsconfig.json"),
  typeCheck("packages/server/dashboard/tsconfig.json"),
  { title: "Types (JavaScript)", program: "scripts/lint/main.ts", args: ["javascript"] },
];
const IMPORTS = {
  title: "Imports (dependency-cruiser)",
  program: "node_modules/dependency-cruiser/bin/dependency-cruiser.mjs",
  args: ["packages"],
};
const UNUSED = { title: "Unused code (knip)", program: "node_modules/knip/bin/knip.js", args: [] };

export function checkAll() {
  return runChecks([...TYPES, biomeCheck(["."]), LUA_FORMAT, IMPORTS, UNUSED]);
}

/** Checks the types, which are incremental, and lints the changed files. */
export function checkChanges() {
  const changed = findChangedFiles().filter((path) => existsSync(join(root, path)));
  if (changed.length === 0) return runChecks(TYPES);

  const needsAll = changed.includes("biome.json") || changed.length > MAX_PATHS;
  return runChecks([...TYPES, biomeCheck(needsAll ? ["."] : changed), LUA_FORMAT]);
}

/** Runs all of them, also after a failure. Each `program` is a path in the repository. */
async function runChecks(checks) {
  const codes = [];
  for (const { title, program, args } of checks) {
    console.log(title);
    codes.push(await runNode([join(root, program), ...args], process.env));
  }
  return codes.every((code) => code === 0);
}
