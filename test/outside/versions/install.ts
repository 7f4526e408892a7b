import { execFileSync } from "node:child_process";
import { createRequire } from "node:module";
import { join } from "node:path";
import { userEnvironment as env } from "tidegate-test-support/packed";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";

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
