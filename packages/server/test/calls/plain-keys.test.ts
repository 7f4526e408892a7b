// A store that fails to read a plain key does not make each request wait for two timeouts.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow } from "tidegate";
import { redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { test } from "vitest";
import { PlainKeys } from "../../src/calls/plain-keys.ts";
import { createKeyHasher } from "../../src/frontends/credential-keys.ts";

test("after a failed read, no request waits for one until the store answers", {
  skip: withoutRedis,
}, async (t) => {
  const redis = await startRedis();
  const api = { limits: [fixedWindow({ limit: 5, window: "1d" })] };
  const limiter = createLimiter({ store: redisStore({ url: redis.url }), policies: { api } });
  t.onTestFinished(() => limiter.close().finally(() => redis.stop()));
  await limiter.ping();

  const hasher = createKeyHasher([[true]])!;
  const policies = {
    byName: new Map([["api", api]]),
    hasherOf: () => hasher,
    hashKey: (_: string, key: string) => hasher.ofKey(key),
  };
  const failedScan = { find() {}, covers: () => false, awaitFirst() {} };
  const plainKeys = new PlainKeys(limiter, policies as never, failedScan as never);
  let keys = 0;
  const prepareNewKey = () => plainKeys.prepare([{ policy: "api", key: `key-${keys++}` }]);

  process.kill(redis.pid, "SIGSTOP");
  try {
    await prepareNewKey();
    assert.equal(prepareNewKey(), undefined);
  } finally {
    process.kill(redis.pid, "SIGCONT");
  }

  await eventually(() => assert.ok(prepareNewKey() instanceof Promise));
});
