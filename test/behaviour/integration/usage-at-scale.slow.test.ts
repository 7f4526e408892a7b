// `usage` on a real Redis and through a service: it answers many keys at once, or rejects.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow, type KeyUsage, type Limiter } from "tidegate";
import { redisStore } from "tidegate/redis";
import { createClient } from "tidegate-client";
import { eventually } from "tidegate-test-support/eventually";
import { extendTimeouts, patient } from "tidegate-test-support/patient";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { afterAll, beforeAll, describe, test } from "vitest";
import { startTestService } from "../../../packages/server/test/service-support.ts";

const quota = { limits: [fixedWindow({ limit: 10_000, window: "36500d" })] };
const requests = Array.from({ length: 20_000 }, (_, index) => ({
  policy: "api",
  key: `c${index}`,
}));
const usedIn = (usages: readonly KeyUsage[]) =>
  new Set(usages.map(({ limits }) => limits[0]!.used));

/** Uses 100 units of each key. */
async function charge(limiter: Limiter): Promise<void> {
  for (let from = 0; from < requests.length; from += 200) {
    const batch = requests.slice(from, from + 200);
    await limiter.checkEach(batch.map((one) => ({ ...one, cost: 100 })));
  }
}

/** Reads all keys at once, one by one and as a list. Meanwhile no check may be shed. */
async function readAll(limiter: Limiter): Promise<void> {
  const reads = [Promise.all(requests.map((one) => limiter.usage(one))), limiter.usage(requests)];
  let isDone = false;
  const all = Promise.all(reads).finally(() => {
    isDone = true;
  });

  const decisions = [];
  while (!isDone) {
    decisions.push(await limiter.check({ policy: "api", key: `other${decisions.length}` }));
    await new Promise(setImmediate);
  }

  assert.deepEqual(usedIn((await all).flat()), new Set([100]));
  assert.ok(decisions.length >= 10, `${decisions.length} checks had a turn`);
  assert.deepEqual(
    decisions.filter(({ allowed }) => !allowed),
    [],
  );
}

describe("usage on Redis", { skip: withoutRedis }, () => {
  let server: RedisServer;
  beforeAll(async () => {
    server = await startRedis();
  });
  afterAll(() => server.stop());

  test("trap 44: 20,000 customers at once all get their answer", async (context) => {
    context.onTestFinished(extendTimeouts());
    const store = redisStore({ url: server.url });
    const limiter = createLimiter({ store, policies: patient({ api: quota }) });
    context.onTestFinished(() => limiter.close());

    await charge(limiter);
    await readAll(limiter);
  });

  test("trap 44: without Redis it rejects, whatever a check would answer", async (context) => {
    const limiters = (["allow", "deny", "local"] as const).map((onStoreFailure) => {
      const store = redisStore({ url: server.url, prefix: onStoreFailure });
      const coordination = onStoreFailure === "deny" ? "hybrid" : "central";
      const policies = patient({ api: { ...quota, onStoreFailure } });
      return createLimiter({ store, coordination, policies, telemetry: { onWarning() {} } });
    });
    context.onTestFinished(async () => {
      await Promise.all(limiters.map((one) => one.close()));
    });

    const request = { policy: "api", key: "k" };
    for (const limiter of limiters) {
      await limiter.check({ ...request, cost: 10_000 });
      await eventually(async () => assert.equal((await limiter.check(request)).allowed, false));
    }

    await server.stop();

    for (const limiter of limiters)
      await assert.rejects(limiter.usage([request, ...requests]), { code: "STORE_UNAVAILABLE" });
  });
});

test("trap 44: a client reads 20,000 customers at once, and rejects without the service", {
  tags: "release",
}, async (context) => {
  const { service } = await startTestService(context, { policies: { api: quota } });
  const url = `http://127.0.0.1:${service.addresses.http.port}`;
  const client = createClient({ url, timeout: "5s", telemetry: { onWarning() {} } });
  context.onTestFinished(() => client.close());

  await charge(client);
  await readAll(client);

  await service.drain();
  await assert.rejects(client.usage(requests[0]!), { code: "STORE_UNAVAILABLE" });
  assert.deepEqual((await client.peek(requests[0]!)).limits, []);
});
