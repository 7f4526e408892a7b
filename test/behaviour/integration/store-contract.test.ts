// Runs the tests of store-contract.ts on the memory store, on one Redis and on a Cluster. Redis is reached in three
// ways: by a URL, for which the store opens its own connection, and through an application's client of the packages
// "ioredis" and "redis". Each suite starts its own servers.

import { Cluster, Redis } from "ioredis";
import { createClient, createCluster } from "redis";
import { memoryStore } from "tidegate";
import { type RedisClient, redisStore } from "tidegate/redis";
import { startRedis, startRedisCluster, withoutRedis } from "tidegate-test-support/redis-server";
import { protocolOf } from "tidegate-test-support/stores";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll } from "vitest";
import { type StoreUnderTest, storeContract } from "./store-contract.ts";

const NEEDS_REDIS = { skip: withoutRedis };
const LONG_AND_NEEDS_REDIS = { tags: "long", skip: withoutRedis };
const RELEASE_AND_NEEDS_REDIS = { tags: "release", skip: withoutRedis };

beforeAll(extendTimeouts);

storeContract(
  "memory",
  async () => {
    const store = memoryStore();
    return { createStore: () => protocolOf(store), close: async () => {} };
  },
  { skip: false },
);

storeContract(
  "Redis by URL",
  onServer((url) => ({ url })),
  NEEDS_REDIS,
);

storeContract(
  "Redis with a client of ioredis",
  onServer((url) => {
    const client = new Redis(url);
    return { client, close: () => client.disconnect() };
  }),
  LONG_AND_NEEDS_REDIS,
);

storeContract(
  "Redis with a client of redis",
  onServer(async (url) => {
    const client = createClient({ url });
    await client.connect();
    return { client, close: () => client.destroy() };
  }),
  LONG_AND_NEEDS_REDIS,
);

storeContract(
  "Redis Cluster by URL",
  onCluster((url) => ({ url })),
  LONG_AND_NEEDS_REDIS,
);

storeContract(
  "Redis Cluster with a client of ioredis",
  onCluster((_url, ports) => {
    const client = new Cluster(ports.map((port) => ({ host: "127.0.0.1", port })));
    return { client, close: () => client.disconnect() };
  }),
  RELEASE_AND_NEEDS_REDIS,
);

storeContract(
  "Redis Cluster with a client of redis",
  onCluster(async (_url, ports) => {
    const rootNodes = ports.map((port) => ({ url: `redis://127.0.0.1:${port}` }));
    const client = createCluster({ rootNodes });
    await client.connect();
    return { client, close: () => client.destroy() };
  }),
  RELEASE_AND_NEEDS_REDIS,
);

/** Connection of a test to Redis: a URL, or one client for all its stores. */
type Access = { url: string } | { client: RedisClient; close(): void };

function createStoreFor(access: Access) {
  return "url" in access ? redisStore({ url: access.url }) : redisStore({ client: access.client });
}

/** Returns the set-up of a suite that starts one Redis, and connects to it. */
function onServer(connect: (url: string) => Access | Promise<Access>) {
  return async (): Promise<StoreUnderTest> => {
    const server = await startRedis();
    const access = await connect(server.url);
    return {
      createStore: () => protocolOf(createStoreFor(access)),
      async close() {
        if ("close" in access) access.close();
        await server.stop();
      },
    };
  };
}

/** Returns the set-up of a suite that starts a Cluster, and connects to it. */
function onCluster(connect: (url: string, ports: number[]) => Access | Promise<Access>) {
  return async (): Promise<StoreUnderTest> => {
    const cluster = await startRedisCluster();
    const access = await connect(
      cluster.url,
      cluster.nodes.map(({ port }) => port),
    );
    return {
      createStore: () => protocolOf(createStoreFor(access)),
      async close() {
        if ("close" in access) access.close();
        await cluster.stop();
      },
    };
  };
}
