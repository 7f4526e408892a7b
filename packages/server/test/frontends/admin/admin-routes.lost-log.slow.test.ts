// Nodes keep their shared log of changes in Redis. If Redis or its log goes away, the changes must stay in force, and
// the nodes must write the log back.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, test } from "vitest";
import { systemTimers, type Timers } from "../../../../control/src/base/timers.ts";
import { WRITE_BACK_MS } from "../../../../control/src/changes/shared-log.ts";
import { PATIENT_POLICIES, POLICIES } from "../../service-support.ts";
import { startNode } from "./support.ts";

beforeAll(extendTimeouts);

type Node = Awaited<ReturnType<typeof startNode>>;

/** "api" has 100 units for all nodes together. "own" is the same bucket, but each node counts on its own. */
const policies = { ...PATIENT_POLICIES, own: { ...POLICIES.api!, coordination: "local" as const } };

const isBlocked = async (node: Node, key: string) =>
  (await node.explain({ policy: "api", key })).limitName === "blocked";

test("while Redis is down, changes stay and new ones are rejected; an empty Redis gets them back", {
  skip: withoutRedis,
}, async (context) => {
  const redis = await startRedis();
  const node = await startNode(context, { policies, store: redis.url });
  await node.override({ key: "a", blocked: true });

  await redis.stop();
  await assert.rejects(node.override({ key: "b", blocked: true }), /503 Nothing was changed/);
  assert.ok(await isBlocked(node, "a"));
  assert.partialDeepStrictEqual(await node.explain({ policy: "api", key: "b" }), {
    summary: 'Allowed: the limit "api" has 100 of 100 left.',
    freshness: "Counted by this node alone, because the store is unavailable.",
  });
  await eventually(async () =>
    assert.match(
      (await node.status()).degraded[0]!,
      /^Redis is down since 20.*Z: `api`.* counted by each node alone/,
    ),
  );

  const empty = await startRedis({ port: redis.port });
  context.onTestFinished(() => empty.stop());
  await eventually(async () =>
    assert.match((await empty.client.zrange("tidegate:{admin}:log", "0", "-1")).join(), /blocked/),
  );

  await node.service.drain();
  assert.ok(await isBlocked(await startNode(context, { policies, store: empty.url }), "a"));
});

test("if Redis evicts the log or its digest, a node writes it back and reports it", {
  skip: withoutRedis,
}, async (context) => {
  const redis = await startRedis();
  context.onTestFinished(() => redis.stop());
  const keys = ["tidegate:{admin}:log", "tidegate:{admin}:head"];
  for (const key of keys) {
    const node = await startNode(context, { policies, store: redis.url });
    // The name of the Redis key also serves as a key to block, so that each round has its own change.
    await node.override({ key, blocked: true });
    assert.deepEqual((await node.status()).nodes.at(-1)!.problems, []);

    await redis.client.del(key);
    await eventually(async () => assert.equal(await redis.client.exists(...keys), 2));
    assert.match(JSON.stringify(node.log.lines), /"warn".*Redis has lost the change log/);
    await node.service.drain();
  }

  const restarted = await startNode(context, { policies, store: redis.url });
  for (const key of keys) assert.ok(await isBlocked(restarted, key));
});

test("a new node that finds a damaged change waits for its repair, and obeys it from the first check", {
  skip: withoutRedis,
}, async (context) => {
  const redis = await startRedis();
  context.onTestFinished(() => redis.stop());
  const oldNode = await startNode(context, { policies, store: redis.url });
  await oldNode.override({ key: "a", blocked: true });
  // Replace the change and the list of nodes by text that cannot be read.
  const log = "tidegate:{admin}:log";
  await redis.client.multi().del(log).zadd(log, 1, "text").exec();
  await redis.client.set("tidegate:{admin}:nodes", "text");

  // A new node waits WRITE_BACK_MS for the others to repair the log, which may be too short on a busy machine.
  // So this timer fires when the log has one entry again, instead of after that time.
  const after: Timers["after"] = (ms, work) => {
    if (ms !== WRITE_BACK_MS) return systemTimers.after(ms, work);
    eventually(async () => assert.equal(await redis.client.zcard(log), 1)).then(work, work);
    return () => undefined;
  };
  const ports = { timers: { ...systemTimers, after } };

  const newNode = await startNode(context, { policies, store: redis.url }, ports);

  assert.equal((await newNode.check("a")).allowed, false);
  assert.match(JSON.stringify(newNode.log.lines), /"warn".*or it was damaged/);
  await eventually(async () => assert.equal((await newNode.status()).nodes.length, 2));
});
