// Limiters on Redis without a failure policy, so that the errors of the store reach the caller, and servers that stop
// with their test. The limit never refills, so `LIMIT - remaining` is what Redis has charged.

import { writeFileSync } from "node:fs";
import { createLimiter, fixedWindow, type Limiter } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { type RedisStoreOptions, redisStore } from "tidegate/redis";
import {
  type RedisServer,
  startRedis,
  startRedisCluster,
} from "tidegate-test-support/redis-server";
import { protocolOf } from "tidegate-test-support/stores";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { onTestFinished } from "vitest";
import { bareStore } from "../../../packages/tidegate/test/support/bare-store.ts";

export const LIMIT = 1_000_000;
export const limits = [fixedWindow({ limit: LIMIT, window: "36500d" })];
export const policies = { api: { limits, timeout: "1s" } };

export function openBare(store: RedisStoreOptions): Limiter {
  return createLimiter({ store: wrapStore(bareStore(protocolOf(redisStore(store)))), policies });
}

/** Opens a limiter that closes with its test. */
export function openBareForTest(store: RedisStoreOptions): Limiter {
  const limiter = openBare(store);
  onTestFinished(() => limiter.close());
  return limiter;
}

export function check(limiter: Limiter, key = "a", { cost = 1 } = {}) {
  return limiter.check({ policy: "api", key, cost });
}

export async function startServer(
  options?: Parameters<typeof startRedis>[0],
): Promise<RedisServer> {
  const server = await startRedis(options);
  onTestFinished(() => server.stop());
  return server;
}

export async function startCluster(args: readonly string[] = []) {
  const cluster = await startRedisCluster(() => args);
  onTestFinished(() => cluster.stop());
  return cluster;
}

/** Starts a Sentinel that knows the master as "main". */
export async function startSentinel(master: RedisServer) {
  const configuration = `${temporaryFolder("sentinel")}/sentinel.conf`;
  writeFileSync(configuration, `sentinel monitor main 127.0.0.1 ${master.port} 1\n`);
  const { port } = await startServer({ first: [configuration, "--sentinel"] });
  return { port, url: `redis+sentinel://127.0.0.1:${port}/main` };
}
