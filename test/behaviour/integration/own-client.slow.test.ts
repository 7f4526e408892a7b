// test/outside/versions runs this contract on all kinds of clients, and on older versions.

import { describe } from "node:test";
import { Cluster, Redis } from "ioredis";
import * as redis from "redis";
import { withoutRedis } from "tidegate-test-support/redis-server";
import { onlyLong } from "tidegate-test-support/size";
import { ioredisClients, nodeRedisClients, outageContract } from "./own-client-contract.ts";

describe("an application's client", { skip: onlyLong || withoutRedis, concurrency: true }, () => {
  outageContract("ioredis", ioredisClients({ Redis, Cluster }).server, { keyPrefix: "app:" });
  outageContract("redis", nodeRedisClients(redis).server, { keyPrefix: "app:" });
});
