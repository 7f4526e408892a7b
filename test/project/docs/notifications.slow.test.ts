// Runs the code of docs/recipes/notifications.md. It sends a recipient at most three messages an hour. `notify`
// postpones any further one, and `sendDigests` later sends all that wait as one message, "digest of a, b". No message
// may be lost or sent twice, even if Redis stalls or the provider fails.

import assert from "node:assert/strict";
import { createLimiter, type Limiter, type LimiterOptions, slidingLog } from "tidegate";
import { redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, startRedisCluster, withoutRedis } from "tidegate-test-support/redis-server";
import { type TestContext, test } from "vitest";
import { loadRecipe } from "./load-recipe.ts";

interface Recipe {
  readonly limiter: Limiter;
  notify(to: string, text: string): Promise<void>;
  sendDigests(): Promise<void>;
}

const CAP = 3;
const TEXTS = ["a", "b", "c", "d", "e"];
const RECIPIENTS = Array.from({ length: 100 }, (_, index) => `user:${index}`);

/** Runs the recipe, with other values for some of its imports and constants. */
function startNode(t: TestContext, replaced: Record<string, unknown>): Recipe {
  const node = loadRecipe<Recipe>("notifications", replaced);
  t.onTestFinished(() => node.limiter.close());
  return node;
}

/** Starts two nodes with one table of postponed messages. Records their messages. */
function startTwoNodes(t: TestContext, url: string) {
  const inboxes = new Map(RECIPIENTS.map((to) => [to, [] as string[]]));
  const shared = {
    postponed: new Map(),
    send: async (to: string, text: string) => inboxes.get(to)!.push(text),
    redisStore: () => redisStore({ url }),
    createLimiter: (options: LimiterOptions) =>
      createLimiter({
        ...options,
        telemetry: { onWarning() {} },
      }),
  };
  return { nodes: [startNode(t, shared), startNode(t, shared)], inboxes };
}

for (const [name, start] of Object.entries({ Redis: startRedis, Cluster: startRedisCluster }))
  test(`${name} stalls: all messages arrive, within the cap or in one digest`, {
    tags: "release",
    skip: withoutRedis,
  }, async (t) => {
    const redis = await start();
    t.onTestFinished(() => redis.stop());
    const servers = "nodes" in redis ? redis.nodes : [redis];
    const { nodes, inboxes } = startTwoNodes(t, redis.url);
    const notifyAll = (text: string, index: number) =>
      RECIPIENTS.map((to) => nodes[index % 2]!.notify(to, text));
    const sendDigests = () => Promise.all(nodes.map((node) => node.sendDigests()));

    // Redis stalls while the first messages are on their way, and resumes once the nodes have noticed.
    const jobs = notifyAll(TEXTS[0]!, 0);
    await Promise.race(jobs);
    for (const { pid } of servers) process.kill(pid, "SIGSTOP");
    jobs.push(...TEXTS.slice(1).flatMap(notifyAll));
    for (const { limiter } of nodes) {
      const status = await limiter.peek({ policy: "recipient", key: RECIPIENTS[0]! });
      assert.equal(status.source, "fail-closed");
    }
    for (const { pid } of servers) process.kill(pid, "SIGCONT");
    await Promise.all(jobs);
    await sendDigests();
    for (const [to, inbox] of inboxes) assert.ok(inbox.length <= CAP, `${to} got ${inbox}`);

    // With a fresh cap, the postponed messages go out, in one digest each. The second round must add nothing.
    for (const key of RECIPIENTS)
      await eventually(() => nodes[0]!.limiter.reset({ policy: "recipient", key }));
    await sendDigests();
    await sendDigests();
    for (const inbox of inboxes.values()) {
      assert.equal(inbox.filter((text) => text.startsWith("digest")).length, 1);
      assert.deepEqual(inbox.join(", ").replace("digest of ", "").split(", ").sort(), TEXTS);
    }
  });

test("a failed digest is sent again, and a message that arrives meanwhile is kept", async (t) => {
  const sent: string[] = [];
  const node = startNode(t, {
    // Without a store, the limiter counts in memory.
    redisStore: () => undefined,
    console: { error() {} },
    postponed: new Map([["ada", ["a"]]]),
    async send(_to: string, text: string) {
      sent.push(text);
      if (sent.length === 1) throw new Error("the provider is down");
      if (sent.length === 2) await node.notify("ada", "b");
    },
  });

  for (let round = 0; round < 4; round += 1) await node.sendDigests();

  assert.deepEqual(sent, ["digest of a", "digest of a", "digest of b"]);
});

test("a burst goes into the digest, even if the cap would soon have room", async (t) => {
  const sent: string[] = [];
  const postponed = new Map();
  const { notify } = startNode(t, {
    redisStore: () => undefined,
    slidingLog: () => slidingLog({ limit: 1, window: "30s" }),
    postponed,
    send: async (_to: string, text: string) => sent.push(text),
  });

  await Promise.all(TEXTS.map((text) => notify("ada", text)));

  assert.deepEqual([sent, postponed.get("ada")], [["a"], TEXTS.slice(1)]);
});

test("a message that waits for the provider does not count yet", async (t) => {
  const sent: string[] = [];
  const { limiter, notify } = startNode(t, {
    redisStore: () => undefined,
    send: async (_to: string, text: string) => sent.push(text),
  });
  const counted = async () =>
    (await limiter.usage({ policy: "recipient", key: "ada" })).limits[0]!.used;
  await limiter.block({ policy: "provider", key: "mail" }, "200ms");

  const notified = notify("ada", "a");
  await new Promise(setImmediate);
  assert.equal(await counted(), sent.length);

  await notified;
  assert.deepEqual([await counted(), sent], [1, ["a"]]);
});
