// Tests the Redis clients of docs/reference/stores.md with that page's code: Bun's, Valkey GLIDE and @upstash/redis.
// They are installed in a temporary project without ioredis. Most tests run a limiter in another process,
// programs/calls.mjs, and call its methods over HTTP; a fault proxy stands between it and Redis. Its policies allow 10
// units a day, but `jobs` two permits. Its timers last 30 times as long, for a busy machine, until a test sets
// `stretchTimers` to 1.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { createLimiter, type Decision, tokenBucket } from "tidegate";
import { redisStore } from "tidegate/redis";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { eventually } from "tidegate-test-support/eventually";
import { startFaultProxy, type Weather } from "tidegate-test-support/fault-proxy";
import { patient } from "tidegate-test-support/patient-policies";
import {
  type RedisServer,
  startRedis,
  startRedisCluster,
} from "tidegate-test-support/redis-server";
import { startRestFront, TOKEN } from "tidegate-test-support/rest-front";
import { protocolOf } from "tidegate-test-support/stores";
import { type Scope, suiteScope } from "tidegate-test-support/suite-scope";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { afterAll, beforeAll, describe, test, vi } from "vitest";
import { systemTimer } from "../../../packages/tidegate/src/runtime/system.ts";
import { storeContract } from "../../behaviour/integration/store-contract.ts";
import { BUN, bin, env, install, project, run, serve, serveWorker, WORKERD } from "./project.ts";

const LIBRARIES = ["@upstash/redis@1.41.1", "@valkey/valkey-glide@2.6.2", "@types/bun@1.5.0"];
const [UPSTASH, BUN_STORE, GLIDE_STORE] = codeBlocks("docs/reference/stores.md")
  .filter(({ flags }) => "test" in flags)
  .map(({ code }) => code) as [string, string, string];
/** The page shows a whole Worker for Upstash. This is only its store. */
const UPSTASH_STORE = `import { Redis } from "@upstash/redis";
  import { redisStore } from "tidegate/redis";
  export const store = ${/redisStore\(.*\)/.exec(UPSTASH)![0]};`;
const CALLS = readFileSync(new URL("programs/calls.mjs", import.meta.url), "utf8");

const requireInProject = createRequire(join(project, "package.json"));
const saveInProject = (name: string, code: string) => writeFileSync(join(project, name), code);

beforeAll(() => install([BUN, ...WORKERD], LIBRARIES));
afterAll(extendTimeouts());

interface Setup {
  readonly runtime: "node" | "bun" | "workerd";
  /** Code that imports `redisStore`, and creates `store`. */
  readonly store: string;
  /** What the client connects to, if not to one Redis: a Cluster, or a front with the REST protocol of Upstash. */
  readonly behind?: "cluster" | "rest";
}

const PATIENT_GLIDE = GLIDE_STORE.replace("requestTimeout: 1000", "requestTimeout: 30000");
const PATIENT_BUN = BUN_STORE.replace("idleTimeout: 3000", "idleTimeout: 90000");
const SETUPS: Record<string, Setup> = {
  "Bun's client": { runtime: "bun", store: PATIENT_BUN },
  GLIDE: { runtime: "node", store: PATIENT_GLIDE },
  "GLIDE on a Cluster": {
    runtime: "node",
    store: PATIENT_GLIDE.replaceAll("GlideClient", "GlideClusterClient"),
    behind: "cluster",
  },
  "@upstash/redis in Node": { runtime: "node", store: UPSTASH_STORE, behind: "rest" },
  "@upstash/redis in workerd": { runtime: "workerd", store: UPSTASH_STORE, behind: "rest" },
};

/** Starts Redis, with a fault proxy in front of each server. */
async function startServers(scope: Scope, behind?: Setup["behind"]) {
  const servers = behind === "cluster" ? (await startRedisCluster()).nodes : [await startRedis()];
  const proxyOf = async (server: RedisServer) => {
    const front = behind === "rest" ? await startRestFront(server) : undefined;
    const proxy = await startFaultProxy({ target: (front ?? server).port });
    scope.onTestFinished(async () => {
      await Promise.all([proxy.stop(), front?.stop(), server.stop()]);
    });
    await server.client.config("SET", "cluster-announce-port", proxy.port);
    // Otherwise the store warns, because some counts last a day.
    await server.client.config("SET", "appendonly", "yes");
    return proxy;
  };
  const proxies = await Promise.all(servers.map(proxyOf));

  // A client of a Cluster asks the nodes for their addresses, so wait until each names the proxies.
  for (const { client } of behind === "cluster" ? servers : []) {
    await eventually(async () => {
      const nodes = String(await client.cluster("NODES"));
      assert.ok(proxies.every(({ port }) => nodes.includes(`:${port}@`)));
    });
  }

  const { port } = proxies[0]!;
  env.UPSTASH_REDIS_REST_URL = `http://127.0.0.1:${port}`;
  env.UPSTASH_REDIS_REST_TOKEN = TOKEN;
  return {
    port,
    /** "pass" forwards, "cut" loses a reply, "mute" never answers, and "refuse" does not listen. */
    setNetwork: (kind: string) =>
      Promise.all(proxies.map((proxy) => proxy.turn({ kind } as Weather))),
    onEveryServer: (command: string, ...args: string[]) =>
      Promise.all(servers.map(({ client }) => client.call(command, args))),
  };
}

/** Starts programs/calls.mjs. Each `call` is a request of its own. */
async function startLimiter(scope: Scope, { runtime, store, behind }: Setup) {
  const servers = await startServers(scope, behind);
  saveInProject("server.mjs", store.replace("6379", `${servers.port}`) + CALLS);
  const get = await {
    node: () => serve(scope, process.execPath, (port) => ["server.mjs", `${port}`]),
    bun: () => serve(scope, bin("bun"), (port) => ["run", `--port=${port}`, "server.mjs"]),
    workerd: () => serveWorker(scope, "server.mjs"),
  }[runtime]();

  const call = async <Result = Decision>(...args: unknown[]): Promise<Result> => {
    const response = await get(`/?call=${encodeURIComponent(JSON.stringify(args))}`, "192.0.2.1");
    const { result, error } = (await response.json()) as { result: Result; error?: string };
    if (error !== undefined) throw new Error(error);
    return result;
  };
  const check = (key: string, policy = "bucket") => call("check", { policy, key });
  /** Waits until Redis decides again. Several keys, so as to reach several nodes of a Cluster. */
  const untilHealed = () =>
    eventually(async () => {
      for (const key of "abcdef") {
        assert.equal((await call("peek", { policy: "bucket", key })).source, "store");
      }
    });
  const untilWarned = (pattern: RegExp) =>
    eventually(async () => assert.match((await call<string[]>("warnings")).join(), pattern));
  return { ...servers, call, check, untilHealed, untilWarned };
}

type RemoteLimiter = Awaited<ReturnType<typeof startLimiter>>;

/** Sends 30 concurrent requests for each of four keys. Each key has a limit of 10. */
async function assertExact({ check }: RemoteLimiter, policy: string): Promise<void> {
  const keys = Array.from({ length: 120 }, (_, index) => `${120 + (index % 4)}`);
  const decisions = await Promise.all(keys.map((key) => check(key, policy)));

  for (const { source } of decisions) assert.match(source, /^(store|cache)$/);
  assert.equal(decisions.filter(({ allowed }) => allowed).length, 4 * 10);
}

/** Starts a set-up before the tests of the suite. Returns a function that returns it. */
function startForSuite(setup: Setup): () => RemoteLimiter {
  const scope = suiteScope();
  let remote: RemoteLimiter;
  beforeAll(async () => {
    remote = await startLimiter(scope, setup);
  });
  return () => remote;
}

/** Adds the tests of ordinary calls. */
function testCalls(remote: () => RemoteLimiter, { behind }: Setup): void {
  test("is exact under concurrent requests, from the first one", async () => {
    await assertExact(remote(), "bucket");
    await assertExact(remote(), "log");
    await assertExact(remote(), "local");
  });

  test(behind === "rest" ? "rejects hybrid" : "gives credit, and pays for it", async () => {
    const { call } = remote();
    if (behind === "rest") return assert.rejects(call("addHybrid"), /needs nodes that last/);

    // A node gives no credit in its first seconds.
    await call("stretchTimers", 1);
    await call("addHybrid");
    const request = { policy: "hybrid", key: "k" };

    await eventually(async () => {
      await call("reset", request);
      await call("check", { ...request, cost: 5 });
      assert.equal((await call("check", request)).source, "credit");
    });
    // Once the unit on credit is paid, Redis has 10 - 5 - 1.
    await eventually(async () => assert.equal((await call("peek", request)).remaining, 4));

    await call("deletePolicy", "hybrid");
    await call("stretchTimers", 30);
  });

  test("settles a reservation of several keys in a later request", async () => {
    const { call, check } = remote();
    const jobs = { policy: "jobs", key: "held", cost: 2 };

    const reservation = await call("reserve", [{ policy: "log", key: "held", cost: 9 }, jobs]);
    assert.equal((await call("reserve", jobs)).allowed, false);

    assert.partialDeepStrictEqual(await call("settle", reservation), { settled: true });
    assert.equal((await call("reserve", jobs)).allowed, true);
    assert.equal((await check("held", "log")).remaining, 0);
  });

  test("sends a lost script again", async () => {
    const { call, check, onEveryServer } = remote();
    await onEveryServer("SCRIPT", "FLUSH");
    // As on a busy machine: longer than a timeout that is not stretched.
    await onEveryServer("CLIENT", "PAUSE", "1200");

    assert.partialDeepStrictEqual(await check("flushed"), { source: "store", remaining: 9 });
    assert.deepEqual(await call("warnings"), []);
  });
}

/** Adds the tests of faults, which need timeouts of their real length. */
function testFaults(remote: () => RemoteLimiter): void {
  beforeAll(async () => {
    await remote().call("stretchTimers", 1);
  });

  test("reports an error of Redis with its remedy, and without the key", async (t) => {
    const { call, onEveryServer, untilHealed, untilWarned } = remote();
    await onEveryServer("ACL", "SETUSER", "default", "-evalsha");
    t.onTestFinished(() =>
      onEveryServer("ACL", "SETUSER", "default", "+evalsha").then(untilHealed),
    );

    await assert.rejects(
      call("reset", { policy: "bucket", key: "secret" }),
      ({ message }) => /lacks a permission/.test(message) && !message.includes("secret"),
    );
    await untilWarned(/lacks a permission/);
  });

  test("trap 4: does not repeat a check whose reply was lost", async () => {
    const { call, check, setNetwork, untilHealed } = remote();
    await check("lost");

    await setNetwork("cut");
    assert.equal((await check("lost")).source, "fail-open");

    await setNetwork("pass");
    await untilHealed();
    const { remaining } = await call("peek", { policy: "bucket", key: "lost" });
    assert.ok(remaining >= 8, `${remaining} of 10 units are left after two checks`);
  });

  for (const fault of ["mute", "refuse"]) {
    test(`falls back during an outage (${fault}), and returns to Redis`, async () => {
      const { check, setNetwork, untilHealed } = remote();

      await setNetwork(fault);
      const decisions = await Promise.all([..."abcdefgh"].map((key) => check(`${fault} ${key}`)));
      // A check on a mute network waits for its whole timeout, so one must do.
      const laterChecks = fault === "mute" ? 1 : 6;
      for (let times = 0; times < laterChecks; times += 1) {
        decisions.push(await check(fault));
      }
      for (const { source } of decisions) assert.equal(source, "fail-open");

      // Also ends the connections that were opened meanwhile.
      await setNetwork("refuse");
      await setNetwork("pass");
      await untilHealed();
    });
  }
}

for (const [name, setup] of Object.entries(SETUPS)) {
  describe(name, () => {
    const remote = startForSuite(setup);
    testCalls(remote, setup);
    describe("with faults", () => testFaults(remote));
  });
}

test("workerd: calls that end with their request do not block later ones", async (t) => {
  const remote = await startLimiter(t, SETUPS["@upstash/redis in workerd"]!);
  await remote.setNetwork("mute");
  // These 110,000 calls are more than may be in flight in a process.
  for (let times = 0; times < 11; times += 1) await remote.call("abandon", 10_000);
  await remote.setNetwork("refuse");
  await remote.setNetwork("pass");

  // The failures may have opened the circuit.
  await eventually(() => remote.call("ping"));
  await assertExact(remote, "log");

  await assert.rejects(
    remote.call("redisStore", { url: "redis://127.0.0.1" }),
    /url needs a socket.*pass an @upstash\/redis client/,
  );
});

describe("workerd: send works over many requests", () => {
  const store = UPSTASH_STORE.replace(
    /client: .*\)/,
    "send: (command, args) => Redis.fromEnv().exec([command, ...args]) })",
  );
  const setup = { runtime: "workerd", store, behind: "rest" } as const;
  testCalls(startForSuite(setup), setup);
});

test("workerd runs the documented Worker", async (t) => {
  await startServers(t, "rest");
  saveInProject("documented.ts", UPSTASH);
  const get = await serveWorker(t, "documented.ts");

  await eventually(async () => assert.equal((await get("/", "192.0.2.2")).status, 429));
  assert.equal((await get("/", "192.0.2.3")).status, 200);
});

test("Bun's client on a Cluster fails, and the warning names the remedy", async (t) => {
  const { call, check, untilWarned } = await startLimiter(t, {
    ...SETUPS["Bun's client"]!,
    behind: "cluster",
  });
  await call("stretchTimers", 1);

  await Promise.all([..."abcdefgh"].map((key) => check(key)));
  await untilWarned(/it is a Redis Cluster node/);
});

test("GLIDE refuses a burst beyond its limit, and Redis still decides each check", async (t) => {
  const setup = SETUPS["GLIDE on a Cluster"]!;
  const store = setup.store.replace("addresses, ", "addresses, inflightRequestsLimit: 50, ");
  const { call, untilHealed } = await startLimiter(t, { ...setup, store });
  await untilHealed();

  assert.deepEqual(await call("burst", 500), ["store"]);
});

test("the code of the page has the right types", async () => {
  const files = [UPSTASH, BUN_STORE, GLIDE_STORE].map((code, index) => {
    saveInProject(`page-${index}.ts`, code);
    return `page-${index}.ts`;
  });
  const options = "--noEmit --strict --skipLibCheck --module nodenext --types bun".split(" ");
  await run("tsc", ...options, ...files);
});

test("@upstash/redis keeps its settings, and no string becomes a number", async (t) => {
  const { port, onEveryServer } = await startServers(t, "rest");
  const { Redis } = requireInProject("@upstash/redis");
  for (const responseEncoding of [false, "base64"]) {
    const client = new Redis({ url: `http://127.0.0.1:${port}`, token: TOKEN, responseEncoding });
    // The policy, the key and the id all look like numbers, which this client would parse.
    const policies = patient({ 123: { limits: [tokenBucket({ capacity: 2, refill: "1/d" })] } });
    const limiter = createLimiter({ store: redisStore({ client }), policies });
    t.onTestFinished(() => limiter.close());
    const request = { policy: "123", key: "123" };
    await onEveryServer("FLUSHALL");

    const original = await limiter.check(request, { id: "123" });
    assert.partialDeepStrictEqual(await limiter.check(request, { id: "123" }), {
      source: original.source,
      remaining: 1,
    });

    await limiter.block(request, "1h");
    assert.equal((await limiter.check(request)).limitName, "blocked");

    // The application's client still parses replies, and still retries.
    assert.equal(await client.exec(["ECHO", "123"]), 123);
    assert.equal(client.client.retry.attempts, 5);
  }
});

async function assertGlideTimesOut(t: Scope): Promise<void> {
  const glideServers = await startServers(t);
  const addresses = [{ host: "127.0.0.1", port: glideServers.port }];
  const { GlideClient } = requireInProject("@valkey/valkey-glide");
  const glide = await GlideClient.createClient({
    addresses,
    advancedConfiguration: { connectionTimeout: 30_000 },
  });
  t.onTestFinished(() => glide.close());
  await glideServers.setNetwork("mute");
  const store = redisStore({ send: (name, args) => glide.customCommand([name, ...args]) });
  await eventually(() =>
    assert.rejects(async () => protocolOf(store).ping(), /Redis gave no answer: timed out/),
  );
}

async function assertUpstashTimesOut(t: Scope): Promise<void> {
  const { port, setNetwork } = await startServers(t, "rest");
  await setNetwork("mute");
  // Each timeout ends at once.
  vi.spyOn(systemTimer, "after").mockImplementation((_ms: number, work: () => void) => {
    setImmediate(work);
    return () => {};
  });
  const client = new (requireInProject("@upstash/redis").Redis)({
    url: `http://127.0.0.1:${port}`,
    token: TOKEN,
  });
  await assert.rejects(
    async () => protocolOf(redisStore({ client })).ping(),
    /no answer within 1000 ms/,
  );
}

test("the timeout of GLIDE, and that of a request to Upstash, are reported as the reason", async (t) => {
  await assertGlideTimesOut(t);
  await assertUpstashTimesOut(t);
});

storeContract(
  "Valkey GLIDE",
  async () => {
    const { port, stop } = await startRedis();
    const options = { addresses: [{ host: "127.0.0.1", port }], requestTimeout: 30_000 };
    const glide = await requireInProject("@valkey/valkey-glide").GlideClient.createClient(options);
    return {
      createStore: () =>
        protocolOf(redisStore({ send: (name, args) => glide.customCommand([name, ...args]) })),
      async close() {
        glide.close();
        await stop();
      },
    };
  },
  { skip: false },
);

storeContract(
  "@upstash/redis",
  async () => {
    const redis = await startRedis();
    const { port, stop } = await startRestFront(redis);
    const { Redis } = requireInProject("@upstash/redis");
    const client = new Redis({ url: `http://127.0.0.1:${port}`, token: TOKEN });
    return {
      createStore: () => protocolOf(redisStore({ client })),
      async close() {
        stop();
        await redis.stop();
      },
    };
  },
  { skip: false },
);
