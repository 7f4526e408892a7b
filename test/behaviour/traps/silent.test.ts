// Traps of a limiter that does not limit, and says nothing: before its first connection, and without access to Redis.
// The fault suite in store-faults has more of them, for all stores.
// Needs its own process: it listens for warnings of the process.

import assert from "node:assert/strict";
import { connect, createServer, type Socket } from "node:net";
import { Redis } from "ioredis";
import { createClient } from "redis";
import { createLimiter, fixedWindow, type Warning } from "tidegate";
import { type RedisStoreOptions, redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { startRedis, startRedisCluster, withoutRedis } from "tidegate-test-support/redis-server";
import { describe, type TestContext, test } from "vitest";

const limits = [fixedWindow({ limit: 100, window: "36500d" })];
const request = { policy: "api", key: "a" };

/** Opens a port that accepts connections, but forwards them to `target` only when `open()` is called. */
async function startGate(context: TestContext, target: number) {
  const waiting: Socket[] = [];
  const ends = new Set<Socket>();
  const server = createServer((socket) => {
    waiting.push(socket);
    ends.add(socket.on("error", () => {}));
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  context.onTestFinished(() => {
    for (const end of ends) end.destroy();
    server.close();
  });
  return {
    port: (server.address() as { port: number }).port,
    open() {
      for (const socket of waiting.splice(0)) {
        const other = connect(target, "127.0.0.1").on("error", () => {});
        ends.add(other);
        socket.pipe(other).pipe(socket);
      }
    },
  };
}

/** Every kind of client. Each connects to a port. */
const CLIENTS: Readonly<Record<string, (port: number, context: TestContext) => RedisStoreOptions>> =
  {
    url: (port) => ({ url: `redis://127.0.0.1:${port}` }),
    "url of a Cluster": (port) => ({ url: `redis+cluster://127.0.0.1:${port}` }),
    ioredis: (port, context) => {
      const client = new Redis({ port });
      context.onTestFinished(() => client.disconnect());
      return { client };
    },
    "ioredis, connected by the first call": (port, context) => {
      const client = new Redis({ port, lazyConnect: true });
      context.onTestFinished(() => client.disconnect());
      return { client };
    },
    "ioredis without a queue": (port, context) => {
      const client = new Redis({ port, enableOfflineQueue: false });
      context.onTestFinished(() => client.disconnect());
      return { client };
    },
    redis: (port, context) => {
      const client = createClient({ url: `redis://127.0.0.1:${port}` });
      client.on("error", () => {});
      client.connect().catch(() => {});
      context.onTestFinished(() => client.destroy());
      return { client };
    },
  };

describe("a first check", { skip: withoutRedis }, () => {
  for (const [name, optionsOf] of Object.entries(CLIENTS)) {
    for (const coordination of ["central", "hybrid"] as const) {
      test(`trap 23: is counted after a slow connection: ${name}, ${coordination}`, {
        tags: coordination === "hybrid" ? "long" : [],
      }, async (context) => {
        const isCluster = name.includes("Cluster");
        const cluster = isCluster ? await startRedisCluster() : undefined;
        const server = cluster === undefined ? await startRedis() : cluster.nodes[0]!;
        context.onTestFinished(() => (cluster ?? server).stop());

        // The gate stays shut for 100 ms. A busy machine may still time out after that, so one of several attempts
        // must succeed.
        await eventually(async () => {
          const gate = await startGate(context, server.port);
          const limiter = createLimiter({
            store: redisStore(optionsOf(gate.port, context)),
            policies: { api: { limits, coordination } },
          });
          context.onTestFinished(() => limiter.close());

          const startedMs = performance.now();
          const first = Promise.all(
            [1, 2, 3].map(() => limiter.check({ ...request, key: `${gate.port}` })),
          );
          await eventually(() => assert.ok(performance.now() - startedMs > 100));
          gate.open();

          assert.deepEqual(
            (await first).map(({ source }) => source),
            ["store", "store", "store"],
          );
        });
      });
    }
  }
});

/**
 * Collects the process warnings of Tidegate. It leaves out those about a slow Redis, which a busy machine causes, and
 * the one about persistence, because the servers of tests save nothing.
 */
function collectWarnings(context: TestContext): Warning[] {
  const warnings: Warning[] = [];
  const add = ({ name, code = "", message }: Error & { code?: string }) => {
    if (name !== "TidegateWarning" || /_(SLOW|FAILED|PERSISTENT)$/.test(code)) return;
    warnings.push({ code, message });
  };
  process.on("warning", add);
  context.onTestFinished(() => void process.off("warning", add));
  return warnings;
}

describe("a library without access to Redis", { skip: withoutRedis }, () => {
  test("trap 24: a wrong address causes a warning after the first check", async (context) => {
    const warnings = collectWarnings(context);
    const url = `redis://127.0.0.1:${await freePort()}`;
    const limiter = createLimiter({ store: redisStore({ url }), policies: { api: { limits } } });
    context.onTestFinished(() => limiter.close());

    await limiter.check(request);

    await eventually(() => assert.match(warnings[0]!.message, /ECONNREFUSED.*Check .* URL/));
  });
});
