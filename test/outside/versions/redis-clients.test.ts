// An application may hand its own Redis client to the store. These tests install the last three major versions of
// ioredis and node-redis, and run two suites on each: `storeContract`, which every store must keep, and
// `outageContract`, by which the checks of an outage are not charged after it. The latter also runs with the options
// that change how a client queues or answers.

import { redisStore } from "tidegate/redis";
import { startRedis, startRedisCluster } from "tidegate-test-support/redis-server";
import { protocolOf } from "tidegate-test-support/stores";
import { extendTimeouts } from "tidegate-test-support/timeouts";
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
function addContracts(clients: Record<string, OpenClient>, options: Record<string, unknown>): void {
  for (const [kind, open] of Object.entries(clients)) outageContract(kind, open, options);

  for (const kind of ["server", "cluster"]) {
    const start = async () => {
      const restoreTimeouts = extendTimeouts();
      const redis = await (kind === "server" ? startRedis() : startRedisCluster());
      const { port } = "nodes" in redis ? redis.nodes[0]! : redis;
      const { client, close } = await clients[kind]!(port, options);
      return {
        createStore: () => protocolOf(redisStore({ client })),
        async close() {
          restoreTimeouts();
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

    addContracts(clients, { keyPrefix: "app:" });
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

    // Pools and Sentinels are tested from version 5 on, and keyPrefix from version 6 on.
    const available = major < 5 ? { server, cluster } : clients;
    const options = major < 6 ? {} : { keyPrefix: "app:" };
    addContracts(available, options);
    outageContract("server", server, { disableOfflineQueue: true });
    if (major < 5) {
      outageContract("server", server, { legacyMode: true });
    } else {
      for (const RESP of [2, 3]) outageContract("server", server, { RESP });
    }
  });
}
