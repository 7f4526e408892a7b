// The library as users install it: packed by npm, and unpacked into the node_modules of an empty project.

import { execFile } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { userEnvironment } from "tidegate-test-support/packed";

const run = promisify(execFile);

/** The folders of the projects, by checkout. */
const projects = new Map<string, string>();

/**
 * Returns the folder of a project with the library of a checkout. The folder is removed when this process ends.
 * A checkout packs itself with its own tools, and first installs them if they are missing.
 */
export async function installLibrary(checkout: string): Promise<string> {
  const known = projects.get(checkout);
  if (known !== undefined) return known;

  const project = mkdtempSync(join(tmpdir(), "tidegate-bench-"));
  process.on("exit", () => rmSync(project, { recursive: true }));

  const cwd = join(checkout, "packages", "tidegate");
  await run("npm", ["pack", "--pack-destination", project], { cwd, env: userEnvironment });
  const tarball = join(project, readdirSync(project)[0]!);

  const library = join(project, "node_modules", "tidegate");
  mkdirSync(library, { recursive: true });
  await run("tar", ["-xzf", tarball, "-C", library, "--strip-components=1"]);

  projects.set(checkout, project);
  return project;
}
