// Runs a program that starts redis-server itself, from the sources and on the pinned Node. Installs missing packages,
// and passes the path of redis-server. Forwards signals, and exits with the program's code.

import { spawn } from "node:child_process";
import { constants } from "node:os";
import { join } from "node:path";
import { ensureRedisServer } from "../programs/redis-server.mjs";
import { ensurePackages, root } from "../setup/packages.mjs";
import { pinnedNode, SOURCE_CONDITION } from "../setup/pinned-node.mjs";

/** Runs `program`, a path from the repository's directory, with this script's arguments. Messages call it `what`. */
export function runWithRedis(program, what) {
  ensurePackages();
  const server = ensureRedisServer(what);
  if (server === undefined) process.exit(1);
  const child = spawn(
    pinnedNode(),
    [SOURCE_CONDITION, join(root, program), ...process.argv.slice(2)],
    {
      cwd: root,
      env: { ...process.env, TIDEGATE_REDIS_SERVER: server },
      stdio: "inherit",
    },
  );
  for (const name of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(name, () => child.kill(name));
  child.on("error", (error) => {
    console.error(`${what} could not be run: ${error.message}`);
    process.exit(1);
  });
  child.on("exit", (code, signal) => process.exit(code ?? 128 + constants.signals[signal]));
}
