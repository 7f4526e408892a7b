// Every unit that a node serves reaches the store, through outages, delays and late replies. The packed library runs
// with its default settings against real servers, behind a proxy that causes the faults.

import assert from "node:assert/strict";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { Limiter, PolicyOptions } from "tidegate";
import { systemTimer } from "tidegate/internal";
import { eventually } from "tidegate-test-support/eventually";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { packPackages } from "tidegate-test-support/packed";
import { startPostgres } from "tidegate-test-support/postgres-server";
import { startRedis, startRedisCluster } from "tidegate-test-support/redis-server";
import { type Scope, suiteScope } from "tidegate-test-support/suite-scope";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { beforeAll, describe, type TestContext, test } from "vitest";
import { install } from "../versions/install.ts";
import { START_SERVER } from "./key-value-servers.ts";

interface Server {
  readonly url: string;
  readonly port: number;
}

const monthly = { algorithm: "calendar-window", limit: 1_000_000, per: "month" } as const;
const ada = { policy: "api", key: "ada" };

let project: ReturnType<typeof install>;
/** The exports of the packed library, and of the entry points of its stores. */
let packed: typeof import("tidegate") & Record<string, (options: object) => never>;

async function stopAfter<Started extends { stop(): unknown }>(scope: Scope, started: Started) {
  scope.onTestFinished(async () => void (await started.stop()));
  return started;
}

const SETUPS: Record<string, { store: string; start(scope: Scope): Promise<Server> }> = {
  central: { store: "redis", start: async (scope) => stopAfter(scope, await startRedis()) },
  hybrid: { store: "redis", start: async (scope) => stopAfter(scope, await startRedis()) },
  PostgreSQL: {
    store: "postgres",
    start: async (scope) => stopAfter(scope, await startPostgres(["fsync=off"])),
  },
  Memcached: {
    store: "memcached",
    start: (scope) => START_SERVER.memcached(project.require, scope),
  },
};

/** The faults are stretches of real time. */
function pass(ms: number): Promise<void> {
  const end = performance.now() + ms;
  return eventually(() => assert.ok(performance.now() >= end), 2 * ms + 1_000);
}

describe("the units of an outage", { tags: "release" }, () => {
  beforeAll(async () => {
    const tarballs = packPackages(temporaryFolder("packed"), ["tidegate"]);
    project = install(...tarballs.values(), "ioredis", "pg");

    // By its path, because the export condition of this process would lead to the sources.
    const load = (file: string) =>
      import(pathToFileURL(join(project.folder, "node_modules/tidegate/dist", `${file}.js`)).href);
    const modules = await Promise.all(["index", "redis", "postgres", "memcached"].map(load));
    packed = Object.assign({}, ...modules);
  });

  for (const name of Object.keys(SETUPS)) describe(name, () => testSetup(name));

  test("a Cluster gets the sums of a frozen primary's keys", async (context) => {
    const cluster = await stopAfter(context, await startRedisCluster());
    const limiter = packed.createLimiter<string>({
      store: packed.redisStore!({ url: cluster.url }),
      policies: { api: { limits: [monthly] } },
      telemetry: { onWarning() {} },
    });
    context.onTestFinished(() => limiter.close());
    const requests = Array.from({ length: 30 }, (_, key) => ({ ...ada, key: `key-${key}` }));
    await eventually(() => limiter.usage(requests));

    const { pid } = cluster.nodes[0]!;
    process.kill(pid, "SIGSTOP");
    try {
      // Each of these has an id, so it counts once even if its reply is lost.
      for (const request of requests) await limiter.check(request, { id: "first" });
      for (const request of requests) {
        await limiter.settle(await limiter.reserve({ ...request, cost: 10 }), 25);
        await limiter.refund({ ...request, cost: 6 });
      }
    } finally {
      process.kill(pid, "SIGCONT");
    }

    const usages = await eventually(() => limiter.usage(requests));
    assert.deepEqual(new Set(usages.map(({ limits }) => limits[0]!.used)), new Set([20]));
  });
});

function testSetup(name: string): void {
  const { store, start } = SETUPS[name]!;
  const scope = suiteScope();
  let server: Server;
  beforeAll(async () => {
    server = await start(scope);
  });

  /** Returns a node behind a proxy, and another that is always connected. */
  async function openNodes(context: TestContext, options: Partial<PolicyOptions> = {}) {
    const proxy = await stopAfter(context, await startFaultProxy({ target: server.port }));
    const prefix = crypto.randomUUID();
    const coordination = name === "hybrid" ? "hybrid" : "central";

    async function open(port: number, isOther: boolean): Promise<Limiter> {
      const url = server.url.replace(`:${server.port}`, `:${port}`);
      const api = { limits: [monthly], coordination, ...options } as const;
      const limiter = packed.createLimiter<string>({
        store: packed[`${store}Store`]!({ url }),
        policies: { api: isOther ? { ...api, timeout: "1s", onStoreFailure: "deny" } : api },
        telemetry: { onWarning() {} },
      });
      context.onTestFinished(() => limiter.close());
      await eventually(() => limiter.usage(ada));
      return limiter;
    }

    const other = await open(server.port, true);
    const node = await open(proxy.port, false);
    const requestOf = (key: string | number) => ({ policy: "api", key: `${prefix}-${key}` });
    const request = requestOf("ada");

    async function sumUsed(keys: readonly (string | number)[]): Promise<number> {
      let sum = 0;
      for (const usage of await other.usage(keys.map(requestOf))) sum += usage.limits[0]!.used;
      return sum;
    }
    return {
      proxy,
      node,
      other,
      request,
      requestOf,
      /** Afterwards, no call is in doubt: the node sends none until the store is back. */
      async cutOff() {
        await proxy.turn({ kind: "refuse" });
        await eventually(async () => {
          await node.check(requestOf("opener"));
          await assert.rejects(node.usage(request), /next probe|probe in flight/);
        });
      },
      expectUsed: (units: number, keys: readonly (string | number)[] = ["ada"]) =>
        eventually(async () => assert.equal(await sumUsed(keys), units), 30_000, 250),
    };
  }

  test("a busy key with its own ids leaves the outage of a distant store", async (context) => {
    const { proxy, node, request, expectUsed } = await openNodes(context);
    const distance = { kind: "delay", ms: 30 } as const;
    await proxy.turn(distance);

    const jobs: Promise<number>[] = [];
    let decidedByStoreAt = 0;
    async function runJob(id: string): Promise<number> {
      const reservation = await node.reserve({ ...request, cost: 10 }, { id });
      if (reservation.source === "store") decidedByStoreAt ||= performance.now();
      await node.settle(reservation, 13);
      return 13;
    }
    let stopTraffic = () => {};
    function startJob(): void {
      jobs.push(runJob(`job-${jobs.length}`));
      stopTraffic = systemTimer.after(1_000 / 30, startJob);
    }
    startJob();
    context.onTestFinished(() => stopTraffic());

    await pass(1_000);
    await proxy.turn({ kind: "refuse" });
    await pass(3_000);
    await proxy.turn(distance);
    const backAt = performance.now();
    decidedByStoreAt = 0;
    await eventually(() => assert.ok(decidedByStoreAt > 0), 20_000);
    await pass(1_000);
    stopTraffic();

    await context.annotate(`decides again after ${Math.round(decidedByStoreAt - backAt)} ms`);
    await expectUsed((await Promise.all(jobs)).reduce((a, b) => a + b));
  });

  test("a store that returns slowly, and fails again, gets all units", async (context) => {
    const { proxy, node, requestOf, cutOff, expectUsed } = await openNodes(context);
    const keys = [...Array(200).keys()];
    await cutOff();
    for (const key of keys) await node.check({ ...requestOf(key), cost: 100 });

    await proxy.turn({ kind: "delay", ms: 175 });
    await pass(2_500);
    await proxy.turn({ kind: "mute" });
    await pass(13_000);
    await proxy.turn({ kind: "pass" });

    await expectUsed(20_000, keys);
  });

  test("a distant store gets the units of 10,000 keys", async (context) => {
    const { proxy, node, requestOf, cutOff, expectUsed } = await openNodes(context);
    const keys = [...Array(10_000).keys()];
    await cutOff();
    for (const key of keys) await node.check(requestOf(key));

    await proxy.turn({ kind: "delay", ms: 50 });
    const backAt = performance.now();
    await expectUsed(100, keys.slice(-100));
    await context.annotate(
      `the last keys arrive after ${Math.round(performance.now() - backAt)} ms`,
    );
    await expectUsed(keys.length, keys);
  });

  test("usage on a node that owes units has the total, or fails", async (context) => {
    const { proxy, node, request, cutOff } = await openNodes(context);
    await cutOff();
    for (let order = 0; order < 600; order += 1) {
      await node.check({ ...request, cost: 7 }, { id: `order-${order}` });
    }
    await proxy.turn({ kind: "delay", ms: 10 });

    const { limits } = await eventually(() => node.usage(request), 30_000);
    assert.equal(limits[0]!.used, 4_200);
  });

  // "hybrid" allows such a limit on credit, so the store's answers do not show each request.
  test("a sliding window releases a burst on time", {
    skip: name === "hybrid",
  }, async (context) => {
    const limits = [{ algorithm: "sliding-window", limit: 100, window: "6s" }] as const;
    const { node, request, cutOff } = await openNodes(context, { limits });
    await node.check({ ...request, cost: 90 });
    const burstAt = performance.now();
    await pass(3_000);
    await node.check({ ...request, cost: 10 });
    await cutOff();

    assert.equal((await node.peek({ ...request, cost: 0 })).remaining, 0);
    await pass(burstAt + 6_400 - performance.now());
    assert.equal((await node.peek({ ...request, cost: 0 })).remaining, 90);
  });

  test("a settlement after the ttl counts, once", async (context) => {
    const { node, other, request, expectUsed } = await openNodes(context);
    const reservation = await node.reserve({ ...request, cost: 2_000 }, { ttl: "1s" });
    await pass(3_000);

    assert.equal((await other.settle(reservation, 9_000)).settled, true);
    await node.settle(reservation, 9_000);
    await expectUsed(9_000);
  });

  test("a check that is denied after its timeout is not charged", async (context) => {
    const { proxy, node, request, expectUsed } = await openNodes(context, {
      onStoreFailure: "deny",
      timeout: "250ms",
    });
    const first = await node.check({ ...request, cost: 20 });

    await proxy.turn({ kind: "delay", ms: 150 });
    const checks = Array.from({ length: 200 }, () => node.check(request));
    const allowed = (await Promise.all(checks)).filter((decision) => decision.allowed).length;
    await pass(2_000);
    await proxy.turn({ kind: "pass" });

    // On a busy machine, a check may end either way. fallback.test.ts and contention.slow.test.ts judge the timeouts.
    await expectUsed((first.allowed ? 20 : 0) + allowed);
  });

  test("a reset in an outage leaves the units that other nodes serve afterwards", async (context) => {
    const { proxy, node, other, request, requestOf, cutOff, expectUsed } = await openNodes(context);
    await node.check({ ...request, cost: 500 });
    await cutOff();

    await node.reset(request);
    await assert.rejects(node.reset(requestOf("unseen")), { code: "STORE_UNAVAILABLE" });
    await other.check({ ...request, cost: 300 });
    await proxy.turn({ kind: "pass" });

    await eventually(() => node.usage(request));
    await expectUsed(300);
  });
}
