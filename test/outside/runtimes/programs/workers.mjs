// Starts two workers of node:cluster at once, which gossip on the ports in the arguments. Prints the result of each.

import cluster from "node:cluster";
import { once } from "node:events";
import { httpTransport } from "tidegate/gossip";

if (cluster.isPrimary) {
  const workers = process.argv.slice(2).map((port) => cluster.fork({ GOSSIP_PORT: port }));
  const results = await Promise.all(workers.map((worker) => once(worker, "message")));
  console.log(JSON.stringify(results.map(([result]) => result).sort()));
  for (const worker of workers) worker.kill();
} else {
  const options = { listen: `127.0.0.1:${process.env.GOSSIP_PORT}`, members: ["127.0.0.1"] };
  const opening = httpTransport(options);
  process.send(await opening.then(() => "listens").catch(({ field }) => `wrong ${field}`));
}
