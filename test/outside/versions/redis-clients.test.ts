// The last three major versions of each Redis client keep the store's contract, also through an outage.

import { redisStore } from "tidegate/redis";
import { extendTimeouts } from "tidegate-test-support/patient";
import { startRedis, startRedisCluster } from "tidegate-test-support/redis-server";
import { protocolOf } from "tidegate-test-support/stores";
import { describe } from "vitest";
import {
  ioredisClients,
  nodeRedisClients,
  type OpenClient,
  outageContract,
} from "../../behaviour/integration/own-client-contract.ts";
import { storeContract } from "../../behaviour/integration/store-contract.ts";
import { installForSuite } from "./install.ts";

/** Returns clients of these kinds. Their package is installed late, so `load` runs only when a test opens one. */
function lateClients<Kind extends string>(
  kinds: readonly Kind[],
  load: () => Record<NoInfer<Kind>, OpenClient>,
) {
  const clients = {} as Record<Kind, OpenClient>;
  for (const kind of kinds) clients[kind] = (...args) => load()[kind](...args);
  return clients;
}

/** Adds the contract of outages for each client, and that of stores for a server and for a Cluster. */
function contracts(clients: Record<string, OpenClient>, options: Record<string, unknown>): void {
  for (const [kind, open] of Object.entries(clients)) outageContract(kind, open, options);

  for (const kind of ["server", "cluster"]) {
    const start = async () => {
      const restore = extendTimeouts();
      const redis = await (kind === "server" ? startRedis() : startRedisCluster());
      const { port } = "nodes" in redis ? redis.nodes[0]! : redis;
      const { client, close } = await clients[kind]!(port, options);
      return {
        createStore: () => protocolOf(redisStore({ client })),
        async close() {
          restore();
          await close();
          await redis.stop();
        },
      };
    };
    storeContract(kind, start, { skip: false });
  }
}

for (const version of ["4.31.0", "5.4.1", "6.2.0"]) {
  describe(`ioredis ${version}`, { tags: "release" }, () => {
    const load = installForSuite(`ioredis@${version}`);
    const clients = lateClients(["server", "cluster", "sentinel"], () => {
      const { default: Redis, Cluster } = load("ioredis");
      return ioredisClients({ Redis, Cluster });
    });

    contracts(clients, { keyPrefix: "app:" });
    outageContract("cluster", clients.cluster, { keyPrefix: "{app}:" });
    for (const options of [
      { enableOfflineQueue: false },
      { lazyConnect: true, maxRetriesPerRequest: null },
      { enableAutoPipelining: true, stringNumbers: true, commandTimeout: 5_000 },
    ])
      outageContract("server", clients.server, options);
  });
}

for (const version of ["4.7.1", "5.12.5", "6.3.1"]) {
  describe(`redis ${version}`, { tags: "release" }, () => {
    const load = installForSuite(`redis@${version}`);
    const clients = lateClients(["server", "pool", "cluster", "sentinel"], () =>
      nodeRedisClients(load("redis")),
    );
    const { server, cluster } = clients;
    const major = Number.parseInt(version, 10);

    contracts(major < 5 ? { server, cluster } : clients, major < 6 ? {} : { keyPrefix: "app:" });
    outageContract("server", server, { disableOfflineQueue: true });
    if (major < 5) {
      outageContract("server", server, { legacyMode: true });
    } else {
      for (const RESP of [2, 3]) outageContract("server", server, { RESP });
    }
  });
}
