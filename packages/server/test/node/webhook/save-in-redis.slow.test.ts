// Queues on manual timers, which save their webhooks in a real Redis.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { type TestContext, test } from "vitest";
import { createConfiguration } from "../../../src/configuration.ts";
import { Database } from "../../../src/node/database/database.ts";
import { saveInRedis } from "../../../src/node/webhook/save-in-redis.ts";
import { WebhookQueue } from "../../../src/node/webhook/webhook-queue.ts";
import { createLogLines, createManualTimers } from "../../service-support.ts";
import { SECRET, startReceiver } from "./support.ts";

const KEY = "t:{admin}:webhooks";

async function openRedis(t: TestContext): Promise<RedisServer> {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  return redis;
}

async function startQueue(t: TestContext, redis: RedisServer, status: number, database?: Database) {
  const receiver = await startReceiver(t);
  receiver.answer = { status };
  const timers = createManualTimers();
  const logger = createLogLines();
  const target = { url: receiver.url, secrets: [SECRET] };
  const queue = new WebhookQueue({ receiver: target, timers, logger, report: () => undefined });

  const policies = { api: { limits: [{ algorithm: "fixed-window", limit: 1, window: "1s" }] } };
  const settings = await createConfiguration({
    policies,
    store: redis.url,
    redis: { prefix: "t" },
  });
  const parts = { queue, timers, logger, report: () => undefined };
  const saver = await saveInRedis(settings, parts, database);
  let stopped: ReturnType<typeof saver.stop> | undefined;
  const stop = () => (stopped ??= saver.stop());
  t.onTestFinished(() => void stop());

  const add = (id: string) => queue.add({ id, at: timers.timestamp(), body: "{}" });
  /** Lets seconds pass until Redis has this many messages. */
  const runUntilSaved = (count: number) =>
    eventually(async () => {
      timers.advance(1_000);
      assert.equal(await redis.client.zcard(KEY), count);
    });
  return { receiver, timers, logger, queue, stop, add, runUntilSaved };
}

test("a stop hands over more webhooks than fit into one call", {
  skip: withoutRedis,
}, async (t) => {
  const redis = await openRedis(t);
  const first = await startQueue(t, redis, 503);
  for (let index = 0; index < 450; index += 1) first.add(`msg_${index}`);
  assert.equal((await first.stop()).count, 0);

  const second = await startQueue(t, redis, 204);
  await second.runUntilSaved(0);
  const ids = new Set(second.receiver.received.map(({ headers }) => headers["webhook-id"]));
  assert.equal(ids.size, 450);
});

test("a stop releases each webhook once, so that it ends no lease of another node", {
  skip: withoutRedis,
}, async (t) => {
  const redis = await openRedis(t);
  const node = await startQueue(t, redis, 503);
  node.add("msg_0");
  await node.runUntilSaved(1);
  await redis.client.config("RESETSTAT");

  for (let index = 1; index < 450; index += 1) node.add(`msg_${index}`);
  await node.stop();
  assert.match(await redis.client.info("commandstats"), /cmdstat_zadd:calls=450,/);
});

test("a node that got 410 releases its webhooks, and takes none", {
  skip: withoutRedis,
}, async (t) => {
  const redis = await openRedis(t);
  const gone = await startQueue(t, redis, 410);
  gone.add("msg_1");
  await eventually(() => assert.equal(gone.queue.counts.failed, 1));

  await redis.client.zadd(
    KEY,
    0,
    JSON.stringify({ id: "msg_2", at: gone.timers.timestamp(), body: "{}" }),
  );
  gone.timers.advance(5_000);
  await gone.runUntilSaved(2);
  assert.equal(gone.queue.size, 1);

  const working = await startQueue(t, redis, 204);
  await working.runUntilSaved(0);
  assert.equal(working.receiver.received.length, 2);
});

test("the webhooks of a crashed node are taken over when their lease ends", {
  skip: withoutRedis,
}, async (t) => {
  const redis = await openRedis(t);
  const crashed = await startQueue(t, redis, 503);
  crashed.add("msg_1");
  await crashed.runUntilSaved(1);
  const [leased] = await redis.client.zrange(KEY, "0", "0");

  // Its timers stand still from now on. A damaged entry shows when the other node has polled.
  await redis.client.zadd(KEY, 0, "not JSON");
  const other = await startQueue(t, redis, 204);
  await other.runUntilSaved(1);
  assert.match(other.logger.lines[0]!.message, /damaged/);
  assert.equal(other.queue.size + other.receiver.received.length, 0);

  await redis.client.zadd(KEY, 0, leased!);
  await other.runUntilSaved(0);
  assert.equal(other.receiver.received[0]!.headers["webhook-id"], "msg_1");
});

test("a node restores the webhooks that Redis has lost, and counts those that it cannot save", {
  skip: withoutRedis,
}, async (t) => {
  const redis = await openRedis(t);
  const node = await startQueue(t, redis, 503);
  node.add("msg_1");
  await node.runUntilSaved(1);
  await redis.client.flushall();
  await node.runUntilSaved(1);

  await redis.stop();
  node.add("msg_2");
  assert.equal((await node.stop()).count, 1);
});

test("a crash loses no webhook while Redis rejects writes, and the disk is cleared afterwards", {
  skip: withoutRedis,
}, async (t) => {
  const redis = await openRedis(t);
  const database = await new Database().open(temporaryFolder("webhook"), "");
  t.onTestFinished(() => database.close());
  const runUntilOnDisk = ({ timers }: typeof crashed, count: number) =>
    eventually(async () => {
      timers.advance(1_000);
      assert.equal((await database.readMeta<unknown[]>("webhooks"))?.length, count);
    });

  const crashed = await startQueue(t, redis, 503, database);
  await redis.client.call("ACL", "SETUSER", "default", "-zadd");
  crashed.add("msg_1");
  await runUntilOnDisk(crashed, 1);

  // Its timers stand still from now on.
  const restarted = await startQueue(t, redis, 503, database);
  await eventually(() =>
    assert.equal(restarted.receiver.received[0]?.headers["webhook-id"], "msg_1"),
  );

  await redis.client.call("ACL", "SETUSER", "default", "+zadd");
  await runUntilOnDisk(restarted, 0);
  assert.equal(await redis.client.zcard(KEY), 1);
});
