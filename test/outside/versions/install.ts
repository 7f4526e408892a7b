// Installs other versions of packages than those of the repository.

import { execFileSync } from "node:child_process";
import { createRequire } from "node:module";
import { join } from "node:path";
import { userEnvironment as env } from "tidegate-test-support/packed";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { beforeAll } from "vitest";

/** Installs packages into a project outside the repository, because bundlers ignore source files below node_modules. */
export function install(...packages: string[]) {
  const cwd = temporaryFolder("versions");
  const run = (file: string, ...args: string[]) =>
    execFileSync(file, args, { cwd, env, encoding: "utf8", stdio: "pipe" });
  run(
    "npm",
    "install",
    "--prefix=.",
    "--prefer-offline",
    "--no-audit",
    "--ignore-scripts",
    ...packages,
  );
  return { folder: cwd, run, require: createRequire(join(cwd, "package.json")) };
}

/** Installs packages before the tests of a suite, and only if one of them runs. Returns a function that loads one. */
export function installForSuite(...packages: string[]) {
  let project: ReturnType<typeof install>;
  beforeAll(() => {
    project = install(...packages);
  });
  return (name: string) => project.require(name);
}
