// The code of docs/recipes/notifications.md, on two nodes and through a stall of Redis.

import assert from "node:assert/strict";
import { createLimiter, type Limiter, type LimiterOptions } from "tidegate";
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

function startNode(t: TestContext, replaced: Record<string, unknown>): Recipe {
  const node = loadRecipe<Recipe>("notifications", replaced);
  t.onTestFinished(() => node.limiter.close());
  return node;
}

for (const [name, start] of Object.entries({ Redis: startRedis, Cluster: startRedisCluster }))
  test(`${name} stalls: all messages arrive, within the cap or in one digest`, {
    tags: "release",
    skip: withoutRedis,
  }, async (t) => {
    const redis = await start();
    t.onTestFinished(() => redis.stop());
    const servers = "nodes" in redis ? redis.nodes : [redis];
    const inboxes = new Map(RECIPIENTS.map((to) => [to, [] as string[]]));
    const sources = new Set<string>();
    const shared = {
      postponed: new Map(),
      send: async (to: string, text: string) => inboxes.get(to)!.push(text),
      redisStore: () => redisStore({ url: redis.url }),
      createLimiter: (options: LimiterOptions) =>
        createLimiter({
          ...options,
          telemetry: { onWarning() {}, onDecision: ({ source }) => void sources.add(source) },
        }),
    };
    const nodes = [startNode(t, shared), startNode(t, shared)];
    const notifyAll = (text: string, index: number) =>
      RECIPIENTS.map((to) => nodes[index % 2]!.notify(to, text));
    const sendDigests = () => Promise.all(nodes.map((node) => node.sendDigests()));

    // Redis stalls while the first messages are on their way, and resumes once the nodes have noticed.
    const jobs = notifyAll(TEXTS[0]!, 0);
    await Promise.race(jobs);
    for (const { pid } of servers) process.kill(pid, "SIGSTOP");
    sources.clear();
    jobs.push(...TEXTS.slice(1).flatMap(notifyAll));
    await eventually(() => assert.match([...sources].join(), /fail-/));
    for (const { pid } of servers) process.kill(pid, "SIGCONT");
    await Promise.all(jobs);
    await sendDigests();
    for (const [to, inbox] of inboxes) assert.ok(inbox.length <= CAP, `${to} got ${inbox}`);

    // With a fresh cap, the postponed messages go out, in one digest each.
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
    redisStore: () => undefined,
    console: { error() {} },
    postponed: new Map([["ada", ["a"]]]),
    async send(_to: string, text: string) {
      sent.push(text);
      if (sent.length === 1) throw new Error("the provider is down");
      if (sent.length === 2) await node.notify("ada", "b");
    },
  });

  for (let run = 0; run < 4; run += 1) await node.sendDigests();

  assert.deepEqual(sent, ["digest of a", "digest of a", "digest of b"]);
});
