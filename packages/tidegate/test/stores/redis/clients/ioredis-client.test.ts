import assert from "node:assert/strict";
import { createLimiter, tokenBucket } from "tidegate";
import { type RedisClient, redisStore } from "tidegate/redis";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { test } from "vitest";

test("a wrapper of ioredis gets a warning that it may repeat calls", {
  skip: withoutRedis,
}, async (t) => {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());

  async function warns(client: RedisClient): Promise<boolean> {
    const codes: string[] = [];
    const limiter = createLimiter({
      store: redisStore({ client }),
      policies: { api: { limits: [tokenBucket({ capacity: 5, refill: "1/s" })] } },
      telemetry: { onWarning: ({ code }) => void codes.push(code) },
    });
    await limiter.check({ policy: "api", key: "k" });
    await limiter.close();
    return codes.includes("TIDEGATE_REDIS_MAY_REPEAT");
  }

  const { client } = redis;
  const wrapper = { call: client.call.bind(client), evalsha: client.evalsha.bind(client) };
  assert.equal(await warns(client), false);
  assert.equal(await warns(wrapper), true);
});
