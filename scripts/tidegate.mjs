// `npm run tidegate -- ARGS`: installs the packages of the service, then runs the command line from its sources. Never
// ends before the command does, so that `serve` can drain.

import { spawn } from "node:child_process";
import { constants } from "node:os";
import { join } from "node:path";
import { findRedisServer } from "./programs/redis-server.mjs";
import { root } from "./setup/packages.mjs";
import { pinnedNode, SOURCE_CONDITION } from "./setup/pinned-node.mjs";
import { ensureService } from "./setup/service-packages.mjs";

ensureService();
const command = join(root, "packages", "server", "bin", "tidegate.js");
const given = process.argv.slice(2);
const args = [SOURCE_CONDITION, command, ...given];
// The demo starts its own redis-server. It gets the one of the tests. If there is none, the demo prints the remedy.
const needsRedis = given[0] === "demo" && !given.some((arg) => /^(--redis|--help|-h)\b/.test(arg));
const server = needsRedis ? findRedisServer().path : undefined;
const env = server === undefined ? {} : { TIDEGATE_REDIS_SERVER: server };
const child = spawn(pinnedNode(), args, {
  stdio: "inherit",
  env: { ...process.env, ...env },
});
// The command treats Ctrl-C from the terminal and the forwarded signal as one keypress.
for (const name of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(name, () => child.kill(name));
child.on("error", (error) => {
  console.error(`The command could not be run: ${error.message}`);
  process.exit(1);
});
child.on("exit", (code, signal) => {
  process.exit(code ?? 128 + constants.signals[signal]);
});
