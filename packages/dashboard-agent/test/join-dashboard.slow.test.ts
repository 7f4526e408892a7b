// Limiters that have joined, on a real Redis. A service with the same policies makes the operator's changes.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { createRequire } from "node:module";
import { promisify } from "node:util";
import { compileFunction } from "node:vm";
import { Redis } from "ioredis";
import {
  createLimiter,
  type Limiter,
  type LimiterOptions,
  type PolicyOptions,
  tokenBucket,
} from "tidegate";
import { type RedisStoreOptions, redisStore } from "tidegate/redis";
import { unpack } from "tidegate-control";
import { joinDashboard } from "tidegate-dashboard-agent";
import { asDevServer } from "tidegate-test-support/dev-server";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { runAtMost } from "tidegate-test-support/run-at-most";
import { Rolldown } from "tsdown";
import { describe, type TestContext, test } from "vitest";
import { startNode } from "../../server/test/frontends/admin/support.ts";

const upTo = (capacity: number) => [tokenBucket({ capacity, refill: "1/1d" })];
const api = { limits: upTo(5), plans: { pro: upTo(50) }, timeout: "1s" };
const policies: Record<string, PolicyOptions> = {
  api,
  search: { limits: upTo(5), coordination: "local" },
};
/** Returns the first limit that the policy "api" has for a key, or 0 if the key is blocked. */
const limitOf = (limiter: Limiter, key: string) =>
  limiter.describe("api", key).limits[0]?.limit ?? 0;
const waitForLimit = (limiter: Limiter, key: string, limit: number) =>
  eventually(() => assert.equal(limitOf(limiter, key), limit));
const allows = async (limiter: Limiter, key: string, policy = "api", cost = 1) =>
  (await limiter.check({ policy, key, cost })).allowed;
const sumAllowed = (tallies: readonly { allowed: number }[]) =>
  tallies.reduce((sum, { allowed }) => sum + allowed, 0);

/** Starts a Redis and the operator's service. `create` returns a limiter, and `join` one that has joined. */
async function setUp(t: TestContext) {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const admin = await startNode(t, { store: redis.url, policies: { ...policies, other: api } });
  const limiters: Limiter[] = [];
  t.onTestFinished(async () => {
    await Promise.all(limiters.map((limiter) => limiter.close()));
  });
  await eventually(async () => assert.ok(await admin.service.storeAnswers()));

  const warnings: string[] = [];
  const create = (
    options: Partial<LimiterOptions> = {},
    store: RedisStoreOptions = { url: redis.url },
  ) => {
    const telemetry = {
      onWarning: ({ message }: { message: string }) => void warnings.push(message),
    };
    const limiter = createLimiter<string>({
      policies,
      store: redisStore(store),
      telemetry,
      ...options,
    });
    limiters.push(limiter);
    return limiter;
  };
  const join = async (...args: Parameters<typeof create>) => {
    const limiter = create(...args);
    await joinDashboard(limiter, { name: `app-${redis.port}-${limiters.length}` });
    return limiter;
  };

  return {
    redis,
    admin,
    warnings,
    create,
    join,
    set: (key: string, fields: object, policy = "api") =>
      admin.call("PUT", `/policies/${policy}/overrides`, { key, ...fields }),
    undo: ({ id }: { id: string }) => admin.call("POST", `/changes/${id}/undo`, {}),
    warns: (pattern: RegExp) => eventually(() => assert.match(warnings.join("\n"), pattern)),
    async history() {
      const names = await redis.client.keys("*:history:60-*");
      const steps = await Promise.all((await redis.client.mget(names)).map(unpack));
      return steps.flatMap(({ tallies }) => tallies);
    },
  };
}

const together = { skip: withoutRedis, concurrent: true };
runAtMost(3);

describe("changes of an operator", together, () => {
  test("blocks, plans and their undo arrive, and those of other policies are ignored", async (t) => {
    const { join, set, undo, redis, warnings } = await setUp(t);
    const both = [await join(), await join({}, { client: redis.client })];

    await set("eve", { blocked: true }, "other");
    await set("ada", { plan: "pro" });
    const block = await set("eve", { blocked: true });
    for (const limiter of both) await waitForLimit(limiter, "eve", 0);

    await undo(block);
    for (const limiter of both) await waitForLimit(limiter, "eve", 5);
    assert.deepEqual(
      both.map((limiter) => limitOf(limiter, "ada")),
      [50, 50],
    );
    assert.doesNotMatch(warnings.join(), /policy other/);
  });

  test("an operator's override and that of the code follow their limit, and no other", async (t) => {
    const { join, set, warns } = await setUp(t);
    const limiter = await join();
    const hourly = (capacity: number) => tokenBucket({ capacity, refill: "1/h" });
    limiter.setOverride("api", "bob", { limits: [hourly(30)] });
    await set("ada", { limits: [hourly(40)] });
    await waitForLimit(limiter, "ada", 40);
    const sizes = () =>
      ["ada", "bob"].flatMap((key) =>
        limiter.describe("api", key).limits.map(({ limit }) => limit),
      );

    limiter.setPolicy("api", { limits: [hourly(2)] });
    assert.deepEqual(sizes(), [40, 30]);

    limiter.setPolicy("api", { limits: upTo(5) });
    limiter.setPolicy("api", { limits: [hourly(2), ...upTo(5)] });
    assert.deepEqual(sizes(), [2, 40, 2, 30]);

    limiter.setPolicy("api", { limits: [hourly(2), tokenBucket({ capacity: 3, refill: "1/s" })] });
    assert.deepEqual(sizes(), [2, 3, 2, 3]);
    await warns(/change #1 overrides the limit "\/1d"/);
    await warns(/Policy api no longer has the limit "\/1d"/);
  });

  test("without a dashboard, a new process denies at its first check, also after Redis has lost the log", async (t) => {
    const { join, set, admin, redis } = await setUp(t);
    await set("eve", { blocked: true });
    await admin.service.drain();

    assert.equal(await allows(await join(), "eve"), false);

    await redis.client.flushall();
    await eventually(async () => assert.equal(await redis.client.zcard("tidegate:{admin}:log"), 1));
    assert.equal(await allows(await join(), "eve"), false);
  });

  test("without a dashboard, an application records that Redis has lost its data", {
    tags: "long",
  }, async (t) => {
    const { warnings, join, admin, redis } = await setUp(t);
    await admin.service.drain();
    const limiter = await join();
    // This warning ends the first inspection. Before it, Redis may have no mark to lose.
    await eventually(async () => {
      await limiter.ping();
      assert.match(warnings.join(), /appendonly no/);
    }, 150_000);

    await redis.stop();
    await assert.rejects(limiter.ping());
    const empty = await startRedis({ port: redis.port });
    t.onTestFinished(() => empty.stop());
    // If a busy machine makes one inspection time out, the next comes a minute later.
    await eventually(async () => {
      await limiter.ping();
      assert.match(warnings.join(), /Redis has lost data/);
    }, 150_000);

    await limiter.close();
    const steps = await empty.client.mget(await empty.client.keys("*:history:60-*"));
    assert.match(JSON.stringify(await Promise.all(steps.map(unpack))), /"kind":"loss"/);
  });

  test("if Redis hangs at the start, the application starts, warns and catches up", async (t) => {
    const { join, set, redis, warns } = await setUp(t);
    await set("eve", { blocked: true });

    process.kill(redis.pid, "SIGSTOP");
    const both = await Promise.all([join(), join({}, { client: redis.client })]).finally(() =>
      process.kill(redis.pid, "SIGCONT"),
    );

    await warns(/do not apply until Redis is reachable/);
    for (const limiter of both) await waitForLimit(limiter, "eve", 0);
  });

  test("a reset reaches counts in memory and under a hashTag, and a new process does not repeat it", async (t) => {
    const { join, admin, redis } = await setUp(t);
    const store = { url: redis.url, hashTag: () => "all" };
    const limiter = await join({}, store);

    for (const policy of ["api", "search"]) {
      assert.equal(await allows(limiter, "ada", policy, 5), true);
      assert.equal(await allows(limiter, "ada", policy), false);

      await admin.call("POST", `/policies/${policy}/reset`, { key: "ada" });
      await eventually(async () => assert.ok(await allows(limiter, "ada", policy, 5)));
    }

    assert.equal(await allows(await join({}, store), "ada"), false);
  });
});

describe("code below the changes", together, () => {
  for (const { blocked, key } of [
    { blocked: "eve", key: "eve" },
    { blocked: "org:*", key: "org:eve" },
    { blocked: "192.0.2.0/24", key: "192.0.2.7" },
  ])
    test(`code cannot lift the block of ${blocked}, and its override applies afterwards`, async (t) => {
      const { create, set, undo } = await setUp(t);
      const limiter = create();
      limiter.setOverride("api", key, { limits: upTo(7) });
      await joinDashboard(limiter);
      assert.equal(limitOf(limiter, key), 7);

      const block = await set(blocked, { blocked: true });
      await waitForLimit(limiter, key, 0);

      for (const override of [{ unlimited: true }, undefined, { plan: "pro" }]) {
        limiter.setOverride("api", key, override);
        assert.equal(await allows(limiter, key), false);
      }

      limiter.setPolicy("api", { ...api, limits: upTo(9) });
      await limiter.reset({ policy: "api", key });
      assert.equal(await allows(limiter, key), false);
      assert.equal(limitOf(limiter, "bob"), 9);

      const deployed = create({
        policies: { api: { ...api, overrides: [{ key, unlimited: true }] } },
      });
      await joinDashboard(deployed);
      assert.equal(await allows(deployed, key), false);

      await undo(block);
      await waitForLimit(limiter, key, 50);
    });

  test("a pattern of the code yields to a block only for the keys that both match", async (t) => {
    const { join, set } = await setUp(t);
    const limiter = await join();
    limiter.setOverride("api", "*:admin", { plan: "pro" });

    await set("b:ada:admin", { limits: upTo(7) });
    await set("b:*", { blocked: true });

    await waitForLimit(limiter, "b:eve", 0);
    assert.equal(limitOf(limiter, "a:admin"), 50);
    assert.equal(limitOf(limiter, "b:admin"), 0);
    assert.equal(limitOf(limiter, "b:ada:admin"), 7);
  });

  test("a changed policy outlives a hot reload, until it is reverted", async (t) => {
    const { join, admin, set, warns } = await setUp(t);
    asDevServer(t);
    const limiter = await join({ singleton: "app" });
    await set("eve", { blocked: true });

    await admin.call("PUT", "/policies/api", { definition: { ...api, limits: upTo(30) } });
    await waitForLimit(limiter, "bob", 30);

    await join({ singleton: "app", policies: { api: { ...api, limits: upTo(8) } } });
    assert.equal(limitOf(limiter, "bob"), 30);
    assert.equal(limitOf(limiter, "eve"), 0);
    assert.throws(() => limiter.describe("search"), { code: "UNKNOWN_POLICY" });
    await warns(/policy api was edited in the code, but a change/);

    await admin.call("DELETE", "/policies/api", {});
    await waitForLimit(limiter, "bob", 8);
  });

  test("a change that does not fit the code is reported, and fails no call", async (t) => {
    const { join, admin, warns } = await setUp(t);
    const limiter = await join();
    await admin.call("PUT", "/policies/api", { definition: { limits: upTo(30) } });
    await waitForLimit(limiter, "bob", 30);

    assert.throws(() => limiter.setOverride("api", "ada", { plan: "por" }), {
      code: "INVALID_OPTION",
    });

    limiter.setOverride("api", "ada", { plan: "pro" });
    assert.equal(limitOf(limiter, "ada"), 50);
    assert.equal(limitOf(limiter, "bob"), 5);
    await warns(/change #1 could not be applied/);
  });
});

describe("traffic of an application", together, () => {
  test("the status has the node and its denials, until it closes", async (t) => {
    const { join, admin } = await setUp(t);
    const limiter = await join();

    for (let count = 0; count < 7; count += 1) await allows(limiter, "eve");

    await eventually(async () => {
      const { traffic, nodes } = await admin.status();
      assert.partialDeepStrictEqual(traffic[0]!.mostDenied, [{ key: "eve", denied: 2 }]);
      assert.equal(nodes.filter(({ application }) => application).length, 1);
    });

    await limiter.close();
    await eventually(async () => assert.equal((await admin.status()).nodes.length, 1));
  });

  test("limiters that close together all reach the history", async (t) => {
    const { join, history } = await setUp(t);
    const all = await Promise.all(Array.from({ length: 12 }, () => join()));

    await Promise.all(all.map((limiter) => allows(limiter, "ada", "search")));
    await Promise.all(all.map((limiter) => limiter.close()));

    assert.equal(sumAllowed(await history()), 12);
  });

  test("a process without the secret records no keys if the dashboard wants them hashed", async (t) => {
    const { join, history, redis, warns } = await setUp(t);
    await redis.client.set(
      "tidegate:{admin}:history-settings",
      '{"enabled":true,"keep":604800000,"keys":"hashed"}',
    );

    const limiter = await join();
    await allows(limiter, "ada");
    await limiter.close();

    assert.deepEqual(
      (await history()).map(({ allowed, keys }) => ({ allowed, keys })),
      [{ allowed: 1, keys: [] }],
    );
    await warns(/set TIDEGATE_HISTORY_SECRET/);
  });

  test("a script ends without close(), with Redis and without, and fails in a serverless runtime", async (t) => {
    const { redis } = await setUp(t);
    const script = `import { createLimiter } from "tidegate";
      import { redisStore } from "tidegate/redis";
      import { joinDashboard } from "tidegate-dashboard-agent";
      const store = redisStore({ url: process.argv[1] });
      await joinDashboard(createLimiter({ store, policies: ${JSON.stringify(policies)} }));
      console.log("joined");`;
    const args = ["--conditions=@tidegate/source", "--input-type=module", "-e", script];
    const run = (url: string, env = {}) =>
      promisify(execFile)(process.execPath, [...args, url], { env, timeout: 60_000 });

    for (const url of [redis.url, "redis://127.0.0.1:1"])
      assert.equal((await run(url)).stdout, "joined\n");
    await assert.rejects(
      run(redis.url, { AWS_LAMBDA_FUNCTION_NAME: "f" }),
      /indicates a serverless runtime/,
    );
  });
});

describe("other clients and copies", together, () => {
  const STORES: Record<string, (client: Redis) => RedisStoreOptions> = {
    "a client with stringNumbers": (client) => ({ client }),
    "a send that takes only scripts": (client) => ({
      send(command, args) {
        assert.match(`${command} ${args[2]}`, /^EVAL(SHA)? tidegate:/);
        return client.call(command, args);
      },
    }),
  };
  for (const [name, storeOf] of Object.entries(STORES))
    test(`${name} publishes, obeys, and records a request once`, async (t) => {
      const { join, set, redis, history } = await setUp(t);
      const client = new Redis(redis.url, { stringNumbers: true });
      t.onTestFinished(() => client.disconnect());
      await set("eve", { blocked: true });

      const limiter = await join({}, storeOf(client));
      await waitForLimit(limiter, "eve", 0);
      await allows(limiter, "ada");
      await limiter.close();

      assert.deepEqual(
        (await history()).map(({ allowed }) => allowed),
        [1],
      );
      assert.equal(await redis.client.hlen("tidegate:{admin}:publications"), 1);
    });

  test("the warning explains that the Redis user lacks a permission", async (t) => {
    const { join, redis, warns } = await setUp(t);
    await redis.client.call("ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all", "-zcard");
    await join({}, { url: redis.url.replace("//", "//app:secret@") });
    await warns(/Dashboard: .*the Redis user lacks a permission/);
  });

  test("a CommonJS bundle with its own copy of the library joins the limiter, once", async (t) => {
    const bundle = await Rolldown.rolldown({
      input: `${import.meta.dirname}/../src/index.ts`,
      platform: "node",
      resolve: { conditionNames: ["@tidegate/source", "node", "import", "default"] },
    });
    const [{ code, moduleIds }] = (await bundle.generate({ format: "cjs" })).output;
    assert.match(moduleIds.join(), /override-table\.ts/);
    const copy = {} as { joinDashboard: typeof joinDashboard };
    compileFunction(code, ["exports", "require", "__filename"])(
      copy,
      createRequire(import.meta.url),
      import.meta.filename,
    );

    const { create, set, admin, history } = await setUp(t);
    const limiter = create();
    await set("eve", { blocked: true });

    await Promise.all([copy.joinDashboard(limiter), joinDashboard(limiter)]);
    limiter.setOverride("api", "ada", { plan: "pro" });
    await admin.call("PUT", "/policies/api", { definition: { ...api, limits: upTo(30) } });
    await waitForLimit(limiter, "bob", 30);
    assert.equal(await allows(limiter, "eve"), false);
    assert.equal(await allows(limiter, "ada", "api", 50), true);

    await limiter.close();
    assert.equal(sumAllowed(await history()), 1);
  });
});

test("other stores, other objects and a closed limiter are rejected", async () => {
  const limiter = createLimiter({ policies: { api: { limits: upTo(1) } } });
  await assert.rejects(joinDashboard(limiter), /store must be a redisStore\(\)/);
  await assert.rejects(
    joinDashboard({ ...limiter }),
    /limiter must be created by createLimiter\(\)/,
  );
  await limiter.close();
  await assert.rejects(joinDashboard(limiter), { code: "LIMITER_CLOSED" });
});
