// A primary, its replica and a Sentinel that can promote it.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "./eventually.ts";
import { type RedisServer, startRedis } from "./redis-server.ts";
import { temporaryFolder } from "./temporary-folder.ts";

export interface Watched {
  readonly master: RedisServer;
  readonly replica: RedisServer;
  readonly sentinel: RedisServer;
  readonly url: string;
  stop(): Promise<void>;
}

/** @param downAfterMs after this silence the Sentinel takes the primary for dead. */
export async function startWatched(downAfterMs: number): Promise<Watched> {
  const master = await startRedis({ args: ["--repl-diskless-sync-delay", "0"] });
  const replica = await startRedis({ args: ["--replicaof", "127.0.0.1", String(master.port)] });
  await eventually(async () => {
    const replication = await replica.client.info("replication");
    if (!replication.includes("master_link_status:up")) throw new Error(replication);
  });

  const directory = temporaryFolder("sentinel");
  const file = join(directory, "sentinel.conf");
  writeFileSync(
    file,
    `sentinel monitor main 127.0.0.1 ${master.port} 1
sentinel down-after-milliseconds main ${downAfterMs}
sentinel failover-timeout main ${3 * downAfterMs}
`,
  );
  const sentinel = await startRedis({ first: [file, "--sentinel"] });
  await eventually(async () => {
    const replicas = (await sentinel.client.call("SENTINEL", "REPLICAS", "main")) as unknown[];
    if (replicas.length === 0) throw new Error("the Sentinel has not found the replica");
  });

  const stop = async () => {
    await sentinel.stop();
    await Promise.all([master.stop(), replica.stop()]);
  };
  return {
    master,
    replica,
    sentinel,
    url: `redis+sentinel://127.0.0.1:${sentinel.port}/main`,
    stop,
  };
}
