// `usage` reads the counts of keys, as a billing job does for all customers at once. On a real Redis and through a
// service, 20,000 such reads must all be answered, without crowding out the checks. If the store is gone, `usage` must
// reject: a guess of the failure policy would end up on an invoice. "Trap 44" is in the list of test/README.md.
// @module-tag release

import assert from "node:assert/strict";
import { createLimiter, fixedWindow, type KeyUsage, type Limiter } from "tidegate";
import { redisStore } from "tidegate/redis";
import { createClient } from "tidegate-client";
import { eventually } from "tidegate-test-support/eventually";
import { patient } from "tidegate-test-support/patient-policies";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { afterAll, beforeAll, describe, test } from "vitest";
import { startTestService } from "../../../packages/server/test/service-support.ts";

const LIMIT = 10_000;
const USED_EACH = 100;
const BATCH_SIZE = 200;

const quota = { limits: [fixedWindow({ limit: LIMIT, window: "36500d" })] };
const customers = Array.from({ length: 20_000 }, (_, index) => ({
  policy: "api",
  key: `c${index}`,
}));
const distinctUsed = (usages: readonly KeyUsage[]) =>
  new Set(usages.map(({ limits }) => limits[0]!.used));

async function chargeAllCustomers(limiter: Limiter): Promise<void> {
  for (let from = 0; from < customers.length; from += BATCH_SIZE) {
    const batch = customers.slice(from, from + BATCH_SIZE);
    await limiter.checkEach(batch.map((request) => ({ ...request, cost: USED_EACH })));
  }
}

/** Reads all keys at once, one by one and as a list. Meanwhile no check may be shed. */
async function assertAllAreRead(limiter: Limiter): Promise<void> {
  const reads = [
    Promise.all(customers.map((request) => limiter.usage(request))),
    limiter.usage(customers),
  ];
  let isDone = false;
  const all = Promise.all(reads).finally(() => {
    isDone = true;
  });

  // Check a new key in each turn of the event loop, until the reads are done.
  const decisions = [];
  while (!isDone) {
    decisions.push(await limiter.check({ policy: "api", key: `other${decisions.length}` }));
    await new Promise(setImmediate);
  }

  assert.deepEqual(distinctUsed((await all).flat()), new Set([USED_EACH]));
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

    await chargeAllCustomers(limiter);
    await assertAllAreRead(limiter);
  });

  test("trap 44: without Redis it rejects, whatever a check would answer", async (context) => {
    const limiters = (["allow", "deny", "local"] as const).map((onStoreFailure) => {
      const store = redisStore({ url: server.url, prefix: onStoreFailure });
      const coordination = onStoreFailure === "deny" ? "hybrid" : "central";
      const policies = patient({ api: { ...quota, onStoreFailure } });
      return createLimiter({ store, coordination, policies, telemetry: { onWarning() {} } });
    });
    context.onTestFinished(async () => {
      await Promise.all(limiters.map((limiter) => limiter.close()));
    });

    // Exhaust a key, so that a limiter may know its denial without Redis.
    const request = { policy: "api", key: "k" };
    for (const limiter of limiters) {
      await limiter.check({ ...request, cost: LIMIT });
      await eventually(async () => assert.equal((await limiter.check(request)).allowed, false));
    }

    await server.stop();

    for (const limiter of limiters)
      await assert.rejects(limiter.usage([request, ...customers]), { code: "STORE_UNAVAILABLE" });
  });
});

test("trap 44: a client reads 20,000 customers at once, and rejects without the service", async (context) => {
  const { service } = await startTestService(context, { policies: { api: quota } });
  const url = `http://127.0.0.1:${service.addresses.http.port}`;
  const client = createClient({ url, timeout: "5s", telemetry: { onWarning() {} } });
  context.onTestFinished(() => client.close());

  await chargeAllCustomers(client);
  await assertAllAreRead(client);

  await service.drain();
  await assert.rejects(client.usage(customers[0]!), { code: "STORE_UNAVAILABLE" });
  // A peek still gets an answer from the failure policy, without counts.
  assert.deepEqual((await client.peek(customers[0]!)).limits, []);
});
