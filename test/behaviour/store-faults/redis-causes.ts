// The faults of a Redis server, whichever client calls it.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import type { RedisServer } from "tidegate-test-support/redis-server";
import { redisKey } from "../../../packages/tidegate/test/support/redis-key.ts";
import type { Causes } from "./suite.ts";

export const REDIS_CAUSES = {
  async permission({ server: { client } }) {
    const set = (rule: string) => client.call("ACL", "SETUSER", "default", rule);
    await set("-time");
    return { reason: /forbids TIME.*grant \+time/, repair: () => set("+time") };
  },
  async readOnly({ server: { client } }) {
    await client.replicaof("127.0.0.1", 1);
    return { reason: /READONLY/, repair: () => client.replicaof("NO", "ONE") };
  },
  async full({ server: { client } }) {
    await client.config("SET", "maxmemory", "1");
    return { reason: /OOM/, repair: () => client.config("SET", "maxmemory", "0") };
  },
  frozen({ server: { pid } }) {
    process.kill(pid, "SIGSTOP");
    return { reason: /no (answer|connection)/, repair: () => process.kill(pid, "SIGCONT") };
  },
  locked: "no locks",
  stuck: "no locks",
  async evicts({ server }) {
    await server.client.config("SET", "maxmemory-policy", "volatile-lru");
    return /volatile-lru.*Set maxmemory-policy to noeviction/;
  },
  // A serverless store may write its mark after the limiter is closed.
  otherVersion: ({ server }) =>
    eventually(async () =>
      assert.ok(await server.client.set("tidegate:{ping}:mark", "1 1 v99", "XX")),
    ),
  damaged: ({ server }) => server.client.set(redisKey("tidegate", "api", "k"), "damaged"),
} satisfies Partial<Causes<{ server: RedisServer }>>;
