// Runs many random histories, or one to see a fault again. Started by `npm run explore -- combinations`.

import { startRedis } from "tidegate-test-support/redis-server";
import { findFault } from "./run-history.ts";
import { createWorlds } from "./worlds.ts";

const [histories = "1000", world = "all", from = "1"] = process.argv.slice(2);
const worlds = createWorlds(() => server);
const chosen = Object.entries(worlds).filter(([name]) => world === "all" || name === world);
if (!/^\d+$/.test(histories) || !/^\d{1,9}$/.test(from) || chosen.length === 0) {
  const usage = "npm run explore -- combinations HISTORIES [WORLD] [FROM_SEED]";
  console.error(`Usage: ${usage}, with WORLD one of all, ${Object.keys(worlds).join(", ")}`);
  process.exit(2);
}

const server = await startRedis();
try {
  for (const [name, kind] of chosen) {
    let faults = 0;
    for (let seed = Number(from); seed < Number(from) + Number(histories); seed += 1) {
      const fault = await findFault(`npm run explore -- combinations 1 ${name}`, kind, seed);
      if (fault === undefined) continue;
      faults += 1;
      // The first fault with its history; the others in two lines.
      console.error(faults === 1 ? fault : fault.split("\n").slice(-2).join("\n"));
      process.exitCode = 1;
    }
    console.log(`${name}: ${histories} histories, ${faults} with a fault`);
  }
} finally {
  await server.stop();
}
