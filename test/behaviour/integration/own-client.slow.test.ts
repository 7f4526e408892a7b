// test/outside/versions runs this contract on all kinds of clients, and on older versions.

import { Cluster, Redis } from "ioredis";
import * as redis from "redis";
import { withoutRedis } from "tidegate-test-support/redis-server";
import { describe } from "vitest";
import { ioredisClients, nodeRedisClients, outageContract } from "./own-client-contract.ts";

describe("an application's client", {
  tags: "release",
  skip: withoutRedis,
  concurrent: true,
}, () => {
  outageContract("ioredis", ioredisClients({ Redis, Cluster }).server, { keyPrefix: "app:" });
  outageContract("redis", nodeRedisClients(redis).server, { keyPrefix: "app:" });
});
