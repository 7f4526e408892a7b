// After `joinDashboard`, an application's limiter follows the changes that operators store in its Redis, and records
// its traffic there. An operator's change wins over the application's code. Each test starts a real Redis, and a
// service with the same policies through which it makes such changes.
//
// The policy "api" allows a key 5 units, and 50 with the plan "pro". Nothing refills during a test.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { createRequire } from "node:module";
import { promisify } from "node:util";
import { compileFunction } from "node:vm";
import { Redis } from "ioredis";
import { createLimiter, type Limiter, tokenBucket } from "tidegate";
import type { RedisStoreOptions } from "tidegate/redis";
import { unpack } from "tidegate-control";
import { joinDashboard } from "tidegate-dashboard-agent";
import { asDevServer } from "tidegate-test-support/dev-server";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { runAtMost } from "tidegate-test-support/run-at-most";
import { unhurried } from "tidegate-test-support/timeouts";
import { Rolldown } from "tsdown";
import { describe, test } from "vitest";
import { allows, api, limitOf, policies, setUp, upTo, waitForLimit } from "./support.ts";

const sumAllowed = (tallies: readonly { allowed: number }[]) =>
  tallies.reduce((sum, { allowed }) => sum + allowed, 0);

/**
 * A limiter that closes writes its last traffic to the history, but gives up if Redis is silent for a few seconds. A
 * busy machine can cause that, so this extends the timeouts. That affects the whole process, so no other test may run
 * meanwhile.
 */
async function closePatiently(...limiters: Limiter[]): Promise<void> {
  await unhurried(() => Promise.all(limiters.map((limiter) => limiter.close())));
}

const IN_TURN_WITH_REDIS = { skip: withoutRedis };
const CONCURRENTLY_WITH_REDIS = { skip: withoutRedis, concurrent: true };
// Each test starts servers, so only three run at a time.
runAtMost(3);

describe("changes of an operator", CONCURRENTLY_WITH_REDIS, () => {
  test("blocks, plans and their undo arrive, and those of other policies are ignored", async (t) => {
    const { join, setOverride, undo, redis, warnings } = await setUp(t);
    const limiters = [await join(), await join({}, { client: redis.client })];

    await setOverride("eve", { blocked: true }, "other");
    await setOverride("ada", { plan: "pro" });
    const block = await setOverride("eve", { blocked: true });
    for (const limiter of limiters) await waitForLimit(limiter, "eve", 0);

    await undo(block);
    for (const limiter of limiters) await waitForLimit(limiter, "eve", 5);
    assert.deepEqual(
      limiters.map((limiter) => limitOf(limiter, "ada")),
      [50, 50],
    );
    assert.doesNotMatch(warnings.join(), /policy other/);
  });

  test("an operator's override and that of the code follow their limit, and no other", async (t) => {
    const { join, setOverride, waitForWarning } = await setUp(t);
    const limiter = await join();
    const hourly = (capacity: number) => tokenBucket({ capacity, refill: "1/h" });
    limiter.setOverride("api", "bob", { limits: [hourly(30)] });
    await setOverride("ada", { limits: [hourly(40)] });
    await waitForLimit(limiter, "ada", 40);
    const limitsOf = (key: string) => limiter.describe("api", key).limits.map(({ limit }) => limit);
    const limitsOfAdaAndBob = () => ({ ada: limitsOf("ada"), bob: limitsOf("bob") });

    // The overrides replace the only limit of the policy, whatever it is.
    limiter.setPolicy("api", { limits: [hourly(2)] });
    assert.deepEqual(limitsOfAdaAndBob(), { ada: [40], bob: [30] });

    limiter.setPolicy("api", { limits: upTo(5) });
    limiter.setPolicy("api", { limits: [hourly(2), ...upTo(5)] });
    // Of two limits, they replace the daily one, which they were written for.
    assert.deepEqual(limitsOfAdaAndBob(), { ada: [2, 40], bob: [2, 30] });

    limiter.setPolicy("api", { limits: [hourly(2), tokenBucket({ capacity: 3, refill: "1/s" })] });
    // Once that limit is gone, they replace none.
    assert.deepEqual(limitsOfAdaAndBob(), { ada: [2, 3], bob: [2, 3] });
    await waitForWarning(/change #1 overrides the limit "\/1d"/);
    await waitForWarning(/Policy api no longer has the limit "\/1d"/);
  });

  test("without a dashboard, a new process denies at its first check, also after Redis has lost the log", async (t) => {
    const { join, setOverride, admin, redis } = await setUp(t);
    await setOverride("eve", { blocked: true });
    await admin.service.drain();

    assert.equal(await allows(await join(), "eve"), false);

    await redis.client.flushall();
    await eventually(async () => assert.equal(await redis.client.zcard("tidegate:{admin}:log"), 1));
    assert.equal(await allows(await join(), "eve"), false);
  });

  test("if Redis hangs at the start, the application starts, warns and catches up", async (t) => {
    const { join, setOverride, redis, waitForWarning } = await setUp(t);
    await setOverride("eve", { blocked: true });

    // Freeze Redis until both limiters have joined.
    process.kill(redis.pid, "SIGSTOP");
    const limiters = await Promise.all([join(), join({}, { client: redis.client })]).finally(() =>
      process.kill(redis.pid, "SIGCONT"),
    );

    await waitForWarning(/do not apply until Redis is reachable/);
    for (const limiter of limiters) await waitForLimit(limiter, "eve", 0);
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

describe("an operator's change wins over the application's code", CONCURRENTLY_WITH_REDIS, () => {
  for (const { blocked, key } of [
    { blocked: "eve", key: "eve" },
    { blocked: "org:*", key: "org:eve" },
    { blocked: "192.0.2.0/24", key: "192.0.2.7" },
  ])
    test(`code cannot lift the block of ${blocked}, and its override applies afterwards`, async (t) => {
      const { create, setOverride, undo } = await setUp(t);
      const limiter = create();
      limiter.setOverride("api", key, { limits: upTo(7) });
      await joinDashboard(limiter);
      assert.equal(limitOf(limiter, key), 7);

      const block = await setOverride(blocked, { blocked: true });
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
    const { join, setOverride } = await setUp(t);
    const limiter = await join();
    limiter.setOverride("api", { pattern: "*:admin" }, { plan: "pro" });

    await setOverride("b:ada:admin", { limits: upTo(7) });
    await setOverride("b:*", { blocked: true });

    await waitForLimit(limiter, "b:eve", 0);
    assert.equal(limitOf(limiter, "a:admin"), 50);
    assert.equal(limitOf(limiter, "b:admin"), 0);
    assert.equal(limitOf(limiter, "b:ada:admin"), 0);
  });

  test("the code's override combines with an operator's plan, and survives an edit and its undo", async (t) => {
    const { join, admin, setOverride, undo } = await setUp(t);
    const limiter = await join();
    limiter.setOverride("api", "bob", { limits: upTo(7) });
    const plan = await setOverride("ada", { plan: "pro" });
    await waitForLimit(limiter, "ada", 50);
    limiter.setOverride("api", "ada", { limits: upTo(8) });
    assert.equal((await limiter.peek({ policy: "api", key: "ada" })).plan, "pro");

    const edit = await admin.call("PUT", "/policies/api", {
      definition: { ...api, limits: upTo(30) },
    });
    await waitForLimit(limiter, "eve", 30);
    limiter.setOverride("api", "cy", { limits: upTo(9) });
    const limits = () => ["bob", "ada", "cy"].map((key) => limitOf(limiter, key));
    assert.deepEqual(limits(), [7, 8, 9]);

    await undo(plan);
    await undo(edit);
    await waitForLimit(limiter, "eve", 5);
    assert.deepEqual(limits(), [7, 8, 9]);
    limiter.setOverride("api", "ada", undefined);
    assert.equal(limitOf(limiter, "ada"), 5);
  });

  test("a changed policy outlives a hot reload, until it is reverted", async (t) => {
    const { join, admin, setOverride, waitForWarning } = await setUp(t);
    asDevServer(t);
    const limiter = await join({ singleton: "app" });
    await setOverride("eve", { blocked: true });

    await admin.call("PUT", "/policies/api", { definition: { ...api, limits: upTo(30) } });
    await waitForLimit(limiter, "bob", 30);

    await join({ singleton: "app", policies: { api: { ...api, limits: upTo(8) } } });
    assert.equal(limitOf(limiter, "bob"), 30);
    assert.equal(limitOf(limiter, "eve"), 0);
    assert.throws(() => limiter.describe("search"), { code: "UNKNOWN_POLICY" });
    await waitForWarning(/policy api was edited in the code, but a change/);

    await admin.call("DELETE", "/policies/api", {});
    await waitForLimit(limiter, "bob", 8);
  });

  test("a change that does not fit the code is reported, and fails no call", async (t) => {
    const { join, admin, waitForWarning } = await setUp(t);
    const limiter = await join();
    await admin.call("PUT", "/policies/api", { definition: { limits: upTo(30) } });
    await waitForLimit(limiter, "bob", 30);

    assert.throws(() => limiter.setOverride("api", "ada", { plan: "por" }), {
      code: "INVALID_OPTION",
    });

    // The operator's definition lacks this plan, so that of the code applies again.
    limiter.setOverride("api", "ada", { plan: "pro" });
    assert.equal(limitOf(limiter, "ada"), 50);
    assert.equal(limitOf(limiter, "bob"), 5);
    await waitForWarning(/change #1 could not be applied/);
  });
});

describe("traffic of an application", CONCURRENTLY_WITH_REDIS, () => {
  test("the status has the node and its denials, until it closes", async (t) => {
    const { join, admin } = await setUp(t);
    const limiter = await join();

    // Five are allowed, and two denied.
    for (let count = 0; count < 7; count += 1) await allows(limiter, "eve");

    await eventually(async () => {
      const { traffic, nodes } = await admin.status();
      assert.partialDeepStrictEqual(traffic[0]!.mostDenied, [{ key: "eve", denied: 2 }]);
      assert.equal(nodes.filter(({ application }) => application).length, 1);
    });

    await limiter.close();
    // Only the service is left.
    await eventually(async () => assert.equal((await admin.status()).nodes.length, 1));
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
    const runScript = (url: string, env = {}) =>
      promisify(execFile)(process.execPath, [...args, url], { env, timeout: 60_000 });

    for (const url of [redis.url, "redis://127.0.0.1:1"])
      assert.equal((await runScript(url)).stdout, "joined\n");
    await assert.rejects(
      runScript(redis.url, { AWS_LAMBDA_FUNCTION_NAME: "f" }),
      /indicates a serverless runtime/,
    );
  });
});

describe("the last write to the history", IN_TURN_WITH_REDIS, () => {
  test("limiters that close together all reach the history", async (t) => {
    const { join, recordedTallies } = await setUp(t);
    const limiters = await Promise.all(Array.from({ length: 12 }, () => join()));
    await Promise.all(limiters.map((limiter) => allows(limiter, "ada", "search")));

    await closePatiently(...limiters);

    assert.equal(sumAllowed(await recordedTallies()), 12);
  });

  test("a process without the secret records no keys if the dashboard wants them hashed", async (t) => {
    const { join, recordedTallies, redis, waitForWarning } = await setUp(t);
    await redis.client.set(
      "tidegate:{admin}:history-settings",
      '{"enabled":true,"keep":604800000,"keys":"hashed"}',
    );

    const limiter = await join();
    await allows(limiter, "ada");
    await closePatiently(limiter);

    assert.deepEqual(
      (await recordedTallies()).map(({ allowed, keys }) => ({ allowed, keys })),
      [{ allowed: 1, keys: [] }],
    );
    await waitForWarning(/set TIDEGATE_HISTORY_SECRET/);
  });

  test("without a dashboard, an application records that Redis has lost its data", {
    tags: "release",
  }, async (t) => {
    const { warnings, join, admin, redis } = await setUp(t);
    await admin.service.drain();
    const limiter = await join();
    // The store inspects Redis now and then, and leaves a key there, by whose absence it later notices a loss.
    // This warning shows that the first inspection is over.
    await eventually(async () => {
      await limiter.ping();
      assert.match(warnings.join(), /appendonly no/);
    }, 150_000);

    await redis.stop();
    await assert.rejects(limiter.ping());
    const emptyRedis = await startRedis({ port: redis.port });
    t.onTestFinished(() => emptyRedis.stop());
    // If a busy machine makes one inspection time out, the next comes a minute later.
    await eventually(async () => {
      await limiter.ping();
      assert.match(warnings.join(), /Redis has lost data/);
    }, 150_000);

    await closePatiently(limiter);
    const steps = await emptyRedis.client.mget(await emptyRedis.client.keys("*:history:60-*"));
    assert.match(JSON.stringify(await Promise.all(steps.map(unpack))), /"kind":"loss"/);
  });
});

describe("other clients and copies", IN_TURN_WITH_REDIS, () => {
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
      const { join, setOverride, redis, recordedTallies } = await setUp(t);
      const client = new Redis(redis.url, { stringNumbers: true });
      t.onTestFinished(() => client.disconnect());
      await setOverride("eve", { blocked: true });

      const limiter = await join({}, storeOf(client));
      await waitForLimit(limiter, "eve", 0);
      await allows(limiter, "ada");
      await closePatiently(limiter);

      assert.deepEqual(
        (await recordedTallies()).map(({ allowed }) => allowed),
        [1],
      );
      assert.equal(await redis.client.hlen("tidegate:{admin}:publications"), 1);
    });

  test("the warning explains that the Redis user lacks a permission", async (t) => {
    const { join, redis, waitForWarning } = await setUp(t);
    // A user with all commands but ZCARD.
    await redis.client.call("ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all", "-zcard");
    await join({}, { url: redis.url.replace("//", "//app:secret@") });
    await waitForWarning(/Dashboard: .*the Redis user lacks a permission/);
  });

  test("a CommonJS bundle with its own copy of the library joins the limiter, once", async (t) => {
    const bundle = await Rolldown.rolldown({
      input: `${import.meta.dirname}/../src/index.ts`,
      platform: "node",
      resolve: { conditionNames: ["@tidegate/source", "node", "import", "default"] },
    });
    const [{ code, moduleIds }] = (await bundle.generate({ format: "cjs" })).output;
    // This file of the library shows that the bundle has its own copy.
    assert.match(moduleIds.join(), /override-table\.ts/);
    const copy = {} as { joinDashboard: typeof joinDashboard };
    // Run the bundle as Node.js runs a CommonJS module, with `copy` as its exports.
    compileFunction(code, ["exports", "require", "__filename"])(
      copy,
      createRequire(import.meta.url),
      import.meta.filename,
    );

    const { create, setOverride, admin, recordedTallies } = await setUp(t);
    const limiter = create();
    await setOverride("eve", { blocked: true });

    await Promise.all([copy.joinDashboard(limiter), joinDashboard(limiter)]);
    limiter.setOverride("api", "ada", { plan: "pro" });
    await admin.call("PUT", "/policies/api", { definition: { ...api, limits: upTo(30) } });
    await waitForLimit(limiter, "bob", 30);
    assert.equal(await allows(limiter, "eve"), false);
    assert.equal(await allows(limiter, "ada", "api", 50), true);

    await closePatiently(limiter);
    assert.equal(sumAllowed(await recordedTallies()), 1);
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
