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
import { unhurried } from "tidegate-test-support/timeouts";
import { describe, type TestContext, test } from "vitest";
import { elapse } from "../store-faults/time.ts";

const limits = [fixedWindow({ limit: 100, window: "36500d" })];
const TIMEOUT_MS = 50;
const GATE_SHUT_MS = 2 * TIMEOUT_MS;
const request = { policy: "api", key: "a" };

/** Opens a port that accepts connections, but forwards them to `target` only when `open()` is called. */
async function startGate(context: TestContext, target: number) {
  const opened = Promise.withResolvers<void>();
  const sockets = new Set<Socket>();
  const server = createServer(async (socket) => {
    sockets.add(socket.on("error", () => {}));
    await opened.promise;

    const upstream = connect(target, "127.0.0.1").on("error", () => {});
    sockets.add(upstream);
    socket.pipe(upstream).pipe(socket);
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  context.onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return { port: (server.address() as { port: number }).port, open: opened.resolve };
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
async function checkThriceAtShutGate(limiter: Limiter, gate: { open(): void }): Promise<string[]> {
  const decisions = Promise.all([1, 2, 3].map(() => limiter.check(request)));
  await elapse(GATE_SHUT_MS);

  // The timeout must begin only now. Extended, it cannot pass on a busy machine.
  return unhurried(async () => {
    gate.open();
    return (await decisions).map(({ source }) => source);
  });
}

describe("a first check", { skip: withoutRedis }, () => {
  for (const [name, optionsOf] of Object.entries(CLIENTS)) {
    test(`trap 23: is counted after a slow connection: ${name}`, async (context) => {
      const cluster = name.includes("Cluster") ? await startRedisCluster() : undefined;
      const server = cluster === undefined ? await startRedis() : cluster.nodes[0]!;
      context.onTestFinished(() => (cluster ?? server).stop());

      const gate = await startGate(context, server.port);
      const limiter = createLimiter({
        store: redisStore(optionsOf(gate.port, context)),
        policies: { api: { limits, timeout: TIMEOUT_MS } },
      });
      context.onTestFinished(() => limiter.close());

      assert.deepEqual(await checkThriceAtShutGate(limiter, gate), ["store", "store", "store"]);
    });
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
