// The contract of changed limits in memory and on Redis. database-suites.ts runs it on the databases.

import { InMemory } from "tidegate/internal";
import { openManualRedis, setRedisClock } from "tidegate-test-support/manual-redis";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { sized } from "tidegate-test-support/size";
import { afterAll, beforeAll, describe } from "vitest";
import { changedLimitsContract } from "./changed-limits-contract.ts";

describe("changed limits in memory", () => {
  changedLimitsContract(sized(1_000, 100), (clock) => ({
    open: () => new InMemory({ clock }),
    async clear() {},
  }));
});

describe("changed limits on Redis", { skip: withoutRedis }, () => {
  let server: RedisServer;
  beforeAll(async () => {
    server = await startRedis();
  });
  afterAll(() => server.stop());
  changedLimitsContract(sized(50, 5), (clock) => ({
    open: () => openManualRedis(server, clock, "tidegate"),
    setClock: () => setRedisClock(server, clock.now()),
    clear: () => server.client.flushdb(),
  }));
});
