// `npm run faults`: runs every fault of test/behaviour/faults under every failure policy, and writes the table of
// docs/measurements/faults.md. `-- --only NAME` runs one fault and can be repeated; `-- --coordination hybrid`
// runs them with leases; `-- --outage 3m` runs one long outage under load and prints the nodes' memory.

import { spawn } from "node:child_process";
import { join } from "node:path";
import { ensureRedisServer } from "./programs/redis-server.mjs";
import { ensurePackages, root } from "./setup/packages.mjs";
import { pinnedNode, SOURCE_CONDITION } from "./setup/pinned-node.mjs";

ensurePackages();
const server = ensureRedisServer();
if (server === undefined) process.exit(1);
const program = join(root, "test", "behaviour", "faults", "main.ts");
const child = spawn(pinnedNode(), [SOURCE_CONDITION, program, ...process.argv.slice(2)], {
  cwd: root,
  env: { ...process.env, TIDEGATE_REDIS_SERVER: server },
  stdio: "inherit",
});
child.on("error", (error) => {
  console.error(`The faults could not be run: ${error.message}`);
  process.exit(1);
});
child.on("exit", (code) => process.exit(code ?? 1));
