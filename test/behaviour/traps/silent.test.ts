// Traps of a limiter that does not limit, and says nothing. A trap is a mistake that other rate limiters have made;
// test/README.md lists them by number.
//
// A first connection may take longer than a check's timeout of 50 ms. The first checks must wait for it, instead of
// failing open. And if Redis cannot be reached at all, the process must get a warning. The fault suite in store-faults
// has more such cases, for all stores.
// Needs its own process: it listens for warnings of the process.

import assert from "node:assert/strict";
import { connect, createServer, type Socket } from "node:net";
import { Redis } from "ioredis";
import { createClient } from "redis";
import { createLimiter, fixedWindow, type Limiter, type Warning } from "tidegate";
import { type RedisStoreOptions, redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { startRedis, startRedisCluster, withoutRedis } from "tidegate-test-support/redis-server";
import { describe, type TestContext, test } from "vitest";

const limits = [fixedWindow({ limit: 100, window: "36500d" })];
/** Twice the default timeout of a check. */
const GATE_SHUT_MS = 100;
const request = { policy: "api", key: "a" };

/** Opens a port that accepts connections, but forwards them to `target` only when `open()` is called. */
async function startGate(context: TestContext, target: number) {
  const waiting: Socket[] = [];
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    waiting.push(socket);
    sockets.add(socket.on("error", () => {}));
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  context.onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return {
    port: (server.address() as { port: number }).port,
    open() {
      for (const socket of waiting.splice(0)) {
        const upstream = connect(target, "127.0.0.1").on("error", () => {});
        sockets.add(upstream);
        socket.pipe(upstream).pipe(socket);
      }
    },
  };
}

/** Creates a client for a port, and returns the options of a store that uses it. */
type Connect = (port: number, context: TestContext) => RedisStoreOptions;

const CLIENTS: Readonly<Record<string, Connect>> = {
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

/** Starts three checks, and opens the gate only after GATE_SHUT_MS. Returns the sources of their decisions. */
async function checkThriceAtShutGate(
  limiter: Limiter,
  gate: { port: number; open(): void },
): Promise<string[]> {
  // Each attempt has another gate, so its port makes a fresh key.
  const key = `${gate.port}`;
  const startedMs = performance.now();
  const decisions = Promise.all([1, 2, 3].map(() => limiter.check({ ...request, key })));

  await eventually(() => assert.ok(performance.now() - startedMs > GATE_SHUT_MS));
  gate.open();

  return (await decisions).map(({ source }) => source);
}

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

        // A busy machine may still time out after the gate has opened, so one of several attempts must succeed.
        await eventually(async () => {
          const gate = await startGate(context, server.port);
          const limiter = createLimiter({
            store: redisStore(optionsOf(gate.port, context)),
            policies: { api: { limits, coordination } },
          });
          context.onTestFinished(() => limiter.close());

          assert.deepEqual(await checkThriceAtShutGate(limiter, gate), ["store", "store", "store"]);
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
  const collect = ({ name, code = "", message }: Error & { code?: string }) => {
    if (name !== "TidegateWarning" || /_(SLOW|FAILED|PERSISTENT)$/.test(code)) return;
    warnings.push({ code, message });
  };
  process.on("warning", collect);
  context.onTestFinished(() => void process.off("warning", collect));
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
