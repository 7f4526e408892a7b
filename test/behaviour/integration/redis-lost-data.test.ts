// The warnings about a Redis that has lost its data, or does not save it.
//
// Each node has a DataWatch. At each inspection it updates a mark: a Redis key that counts its writes, and lives for a
// day. If the mark is missing or has gone back, counts are probably lost too. If a policy has a window of a day or
// more, the watch also warns of a Redis without an append-only file. The tests run each inspection by hand.

import assert from "node:assert/strict";
import { fixedWindow } from "tidegate";
import { connectRedis } from "tidegate/internal/redis";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, startRedisCluster, withoutRedis } from "tidegate-test-support/redis-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, describe, type TestContext, test } from "vitest";
import { createPolicy } from "../../../packages/tidegate/src/policy/policy.ts";
import { DataWatch } from "../../../packages/tidegate/src/stores/redis/health/data-watch.ts";
import { slotOf } from "../../../packages/tidegate/src/stores/redis/protocol/cluster-slot.ts";

beforeAll(extendTimeouts);

const LOST = "TIDEGATE_STORE_LOST_DATA";
const UNSAVED = "TIDEGATE_STORE_NOT_PERSISTENT";
/** The key by which a node notices that Redis has lost data. */
const MARK = "t:{ping}:mark";
const DAY_US = 86_400_000_000;
const limitsOf = (window: string) => [fixedWindow({ limit: 9, window })];

/** The settings of Redis, the window of the policy, and the warnings of the first inspection. */
const PERSISTENCE_CASES = [
  { name: "no persistence", args: [], window: "1d", expected: [UNSAVED] },
  { name: "only short windows", args: [], window: "23h", expected: [] },
  { name: "only snapshots", args: ["--save", "3600", "1"], window: "1d", expected: [UNSAVED] },
  { name: "an append-only file", args: ["--appendonly", "yes"], window: "1d", expected: [] },
];

async function startServer(context: TestContext, ...args: string[]) {
  const redis = await startRedis({ args });
  context.onTestFinished(() => redis.stop());
  return redis;
}

/** Returns the `inspect` of a node with one policy. It takes the node's time, and returns the codes of new warnings. */
async function startWatch(context: TestContext, url: string, { window = "1h" } = {}) {
  const connection = connectRedis(url);
  context.onTestFinished(() => connection.close?.());
  await eventually(() => connection.send("", ["PING"], 1_000));
  const codes: string[] = [];
  const dataWatch = new DataWatch({
    commands: connection,
    shards: { isKnown: true, groupOf: connection.cluster ? slotOf : undefined },
    prefix: "t",
    listeners: { all: [{ onWarning: ({ code }) => void codes.push(code) }] },
  });

  dataWatch.use(createPolicy("api", { limits: limitsOf(window) }));
  return async (nowUs = 0) => {
    await dataWatch.inspect(nowUs);
    return codes.splice(0);
  };
}

describe("the data of Redis", { skip: withoutRedis, concurrent: true }, () => {
  test("each node reports a loss once, also if another one was first", async (context) => {
    const { url, client } = await startServer(context);
    const [inspectOnA, inspectOnB] = [
      await startWatch(context, url),
      await startWatch(context, url),
    ];
    assert.deepEqual(await inspectOnA(), []);
    assert.deepEqual(await inspectOnB(), []);
    assert.deepEqual(await inspectOnA(), []);

    await client.flushall();
    assert.deepEqual(await inspectOnA(), [LOST]);
    assert.deepEqual(await inspectOnA(), [], "only once");
    assert.deepEqual(await inspectOnB(), [LOST]);

    // Restore the mark as it was one write earlier.
    const snapshot = (await client.get(MARK))!;
    await inspectOnA();
    await client.set(MARK, snapshot);
    assert.deepEqual(await inspectOnA(), [LOST], "an older snapshot");

    await client.del(MARK);
    // After two days without an inspection, a missing mark is no loss.
    assert.deepEqual(await inspectOnA(2 * DAY_US), [], "the mark has expired");
  });

  test("the warning about a missing mark names eviction as a cause", async (context) => {
    const { client } = await startServer(context);
    const messages: string[] = [];
    const dataWatch = new DataWatch({
      commands: {
        cluster: false,
        ordered: true,
        send: (_, [name, ...args]) => client.call(name!, ...args),
      },
      shards: { isKnown: true, groupOf: undefined },
      prefix: "t",
      listeners: { all: [{ onWarning: ({ message }) => void messages.push(message) }] },
    });

    await dataWatch.inspect(0);
    await client.del(MARK);
    await dataWatch.inspect(0);

    assert.match(messages.join(), /evicted keys.*noeviction/);
  });

  test("an evicted mark is reported as eviction, not as lost data", async (context) => {
    const { url, client } = await startServer(context, "--maxmemory-policy", "volatile-lru");
    const inspect = await startWatch(context, url);
    await inspect();

    // With room for one byte, Redis evicts every key that has an expiry. 0 lifts the bound again.
    await client.config("SET", "maxmemory", "1");
    await eventually(async () => assert.equal(await client.exists(MARK), 0));
    await client.config("SET", "maxmemory", "0");

    assert.deepEqual(await inspect(), ["TIDEGATE_REDIS_EVICTS"]);
  });

  test("a loss of any master of a Cluster is reported", { tags: "long" }, async (context) => {
    const cluster = await startRedisCluster();
    context.onTestFinished(() => cluster.stop());
    const inspect = await startWatch(context, cluster.url, { window: "1d" });
    assert.deepEqual(await inspect(), [UNSAVED]);

    for (const { client } of cluster.nodes) {
      await client.flushall();
      assert.deepEqual(await inspect(), [LOST]);
      assert.deepEqual(await inspect(), [], "only once");
    }
  });

  for (const { name, args, window, expected } of PERSISTENCE_CASES) {
    test(`the warning about persistence, with ${name}`, async (context) => {
      const { url } = await startServer(context, ...args);
      const inspect = await startWatch(context, url, { window });

      assert.deepEqual(await inspect(), expected);
      assert.deepEqual(await inspect(), [], "only once");
    });
  }

  test("without CONFIG and INFO, a loss is still reported", async (context) => {
    const { url, client } = await startServer(context);
    const allButConfigAndInfo = ["~*", "+@all", "-config", "-info"];
    await client.call("ACL", "SETUSER", "ann", "on", ">p", ...allButConfigAndInfo);
    const inspect = await startWatch(context, url.replace("//", "//ann:p@"), { window: "1d" });
    assert.deepEqual(await inspect(), []);

    await client.flushall();
    assert.deepEqual(await inspect(), [LOST]);
  });
});
