// A client may refuse a command because it has too many others. In a burst, that is no outage, and the checks wait for
// their turn. But a client also fills up when Redis is down, and callers must then not be denied as overload.

import assert from "node:assert/strict";
import { createClient } from "redis";
import { redisStore } from "tidegate/redis";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { extendTimeouts, unhurried } from "tidegate-test-support/timeouts";
import { describe, type TestContext, test } from "vitest";
import { Scene } from "../store-faults/scene.ts";

const MAX_COMMANDS = 10;

/** Starts Redis, and a client that holds only a few commands. Each check is a command of its own. */
async function startScene(t: TestContext) {
  const redis = await startRedis();
  const client = createClient({ url: redis.url, commandsQueueMaxLength: MAX_COMMANDS });
  await client.on("error", () => {}).connect();

  const store = redisStore({ client, maxBatch: 1 });
  const scene = new Scene(() => store);
  t.onTestFinished(async () => {
    client.destroy();
    await scene.close();
    await redis.stop();
  });
  return { client, scene };
}

describe("a client that is full", { skip: withoutRedis }, () => {
  test("in a burst, Redis decides each check once", async (t) => {
    t.onTestFinished(extendTimeouts());
    const node = (await startScene(t)).scene.open();
    await node.ready();

    const sources = await Promise.all(Array.from({ length: 100 }, () => node.take("k")));

    assert.deepEqual(new Set(sources), new Set(["store"]));
    assert.equal(await node.used("k"), 100);
  });

  test("while nothing is answered, it is an outage", async (t) => {
    const { client, scene } = await startScene(t);
    const node = scene.open({ timeout: "50ms" });
    await unhurried(() => node.ready());

    // These commands of the application are never answered.
    const fill = () => client.blPop("empty", 0).catch(() => undefined);
    for (let count = 0; count < MAX_COMMANDS; count += 1) void fill();

    assert.equal(await node.take("k"), "fail-open");
    await node.warns("TIDEGATE_STORE_UNAVAILABLE");
  });
});
