// Runs a program of the tests on the pinned Node, with a redis-server that it can start.

import { spawn } from "node:child_process";
import { join } from "node:path";
import { ensureRedisServer } from "../programs/redis-server.mjs";
import { ensurePackages, root } from "../setup/packages.mjs";
import { pinnedNode, SOURCE_CONDITION } from "../setup/pinned-node.mjs";

/** Passes on the arguments of this process, and ends it with the status of the program at `path`. */
export function runWithRedis(path) {
  ensurePackages();
  const server = ensureRedisServer();
  if (server === undefined) process.exit(1);
  const child = spawn(
    pinnedNode(),
    [SOURCE_CONDITION, join(root, path), ...process.argv.slice(2)],
    {
      cwd: root,
      env: { ...process.env, TIDEGATE_REDIS_SERVER: server },
      stdio: "inherit",
    },
  );
  process.on("SIGTERM", () => child.kill());
  child.on("error", (error) => {
    console.error(`${path} could not be run: ${error.message}`);
    process.exit(1);
  });
  child.on("exit", (code) => process.exit(code ?? 1));
}
