// The link through which the dashboard's agent uses the Redis of a store. No server is needed.

import assert from "node:assert/strict";
import { test, vi } from "vitest";
import { createLimiter, tokenBucket } from "../src/index.ts";
import { unwrapStore } from "../src/ports/handles.ts";
import { redisStore } from "../src/redis.ts";
import { RedisStore } from "../src/stores/redis/redis-store.ts";

test("a listener leaves the store that it has joined, also if that was reopened since", async (t) => {
  const store = redisStore({ url: "redis://127.0.0.1:1" });
  const shared = unwrapStore(store);
  assert.ok(shared.isShared && shared.link);
  shared.remote.attach(undefined);
  await shared.remote.detach(undefined);

  const stopListening = shared.link.listen({});
  const policies = { api: { limits: [tokenBucket({ capacity: 1, refill: "1/s" })] } };
  const limiter = createLimiter({ store, policies, telemetry: { onWarning() {} } });
  const detach = vi.spyOn(RedisStore.prototype, "detach");
  t.onTestFinished(async () => {
    detach.mockRestore();
    await limiter.close();
  });

  await stopListening();
  assert.equal(detach.mock.contexts.length, 1);
  assert.ok(detach.mock.contexts[0] === shared.remote, "the new limiter keeps its connection");
});
