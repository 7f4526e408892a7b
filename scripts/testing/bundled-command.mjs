// The `tidegate` command as users get it. It starts faster than the sources, and the slow tests start it often.

import { cpSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { cacheDirectory } from "../programs/install-once.mjs";
import { root } from "../setup/packages.mjs";
import { runNode } from "./run-node.mjs";

/**
 * Builds all packages, or ends the process. Tests that pack one then find its build up to date, and do not delete it
 * under each other. Resolves with the path of the command.
 */
export async function buildCommand() {
  const code = await runNode([join(root, "scripts", "build.mjs")], process.env);
  if (code !== 0) process.exit(code);
  // The command prefers the sources if they are beside it, so it gets a folder without them.
  const [server, folder] = [join(root, "packages", "server"), cacheDirectory("command")];
  rmSync(folder, { recursive: true, force: true });
  for (const name of ["bin", "package.json"])
    cpSync(join(server, name), join(folder, name), { recursive: true });
  symlinkSync(join(server, "dist"), join(folder, "dist"), "junction");
  return join(folder, "bin", "tidegate.js");
}
