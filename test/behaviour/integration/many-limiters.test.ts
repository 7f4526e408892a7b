// An application with a limiter for each purpose, on a real Redis.

import assert from "node:assert/strict";
import {
  createLimiter,
  type Limiter,
  type LimiterOptions,
  type PolicyOptions,
  tokenBucket,
} from "tidegate";
import { redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { extendTimeouts, patiently } from "tidegate-test-support/patient";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { sized } from "tidegate-test-support/size";
import { describe, type TestContext, test, vi } from "vitest";

const limits = [tokenBucket({ capacity: 100, refill: "1/1d" })];

async function setUp(t: TestContext) {
  const redis = await startRedis();
  t.onTestFinished(redis.stop);
  const codes: string[] = [];
  const telemetry = { onWarning: ({ code }: { code: string }) => codes.push(code) };

  function open(
    { store = redisStore({ url: redis.url }), ...options }: Partial<LimiterOptions> = {},
    more?: Partial<PolicyOptions>,
  ) {
    const policies = { api: patiently({ limits, onStoreFailure: "share", ...more }) };
    const limiter = createLimiter<string>({ store, policies, telemetry, ...options });
    t.onTestFinished(() => limiter.close());
    return limiter;
  }

  /** Returns the number of nodes in Redis. It pings first, since a ping follows a limiter's first announcement. */
  async function countNodes(limiters: Limiter[]) {
    for (const limiter of [...limiters, ...limiters]) await eventually(() => limiter.ping());
    return redis.client.zcount("tidegate:nodes", 0, "+inf");
  }

  return { redis, codes, open, countNodes };
}

/** Sends 120 checks through the limiters in turn, which is 20 more than the limit. */
async function countAllowed(limiters: Limiter[], key: string) {
  let allowed = 0;
  for (let call = 0; call < 120; call += 1) {
    const decision = await limiters[call % limiters.length]!.check({ policy: "api", key });
    if (decision.allowed) allowed += 1;
  }
  return allowed;
}

describe("many limiters in one process", { skip: withoutRedis }, () => {
  for (const stores of ["one store", "a store each"])
    test(`are one node, and allow the whole limit once in an outage: ${stores}`, async (t) => {
      const { redis, codes, open, countNodes } = await setUp(t);
      const store = stores === "one store" ? redisStore({ url: redis.url }) : undefined;
      const limiters = Array.from({ length: sized(8, 2) }, () => open({ store }));
      assert.equal(await countNodes(limiters), 1);

      await redis.stop();
      assert.equal(await countAllowed(limiters, "through all"), 100);
      assert.equal(await countAllowed(limiters.slice(-1), "through one"), 100);
      assert.equal(await countAllowed([open({ store })], "through all"), 0);
      if (store) assert.ok(codes.filter((code) => code.endsWith("UNAVAILABLE")).length <= 1);
    });

  test("report one failure once", async (t) => {
    t.onTestFinished(extendTimeouts());
    const { redis, codes, open } = await setUp(t);
    const send = vi.fn((command: string, args: string[]) => redis.client.call(command, args));
    const store = redisStore({ send });
    const limiters = Array.from({ length: 8 }, () => open({ store }));
    await countAllowed(limiters, "before");

    send.mockImplementation(() => Promise.reject(new Error("no route")));
    await Promise.all(limiters.map((limiter) => limiter.check({ policy: "api", key: "ada" })));
    await Promise.all(limiters.map((limiter) => limiter.close()));

    assert.equal(codes.filter((code) => code === "TIDEGATE_STORE_FAILED").length, 1);
  });

  test("count apart in an outage if their clients differ in keyPrefix", async (t) => {
    const { redis, open } = await setUp(t);
    await redis.stop();

    for (const keyPrefix of ["one:", "other:"]) {
      const client = redis.client
        .duplicate({ keyPrefix, retryStrategy: () => null })
        .on("error", () => {});
      assert.equal(await countAllowed([open({ store: redisStore({ client }) })], "ada"), 100);
    }
  });

  test("further limiters on a store send nothing, and the node leaves with the last", async (t) => {
    const { redis, open, countNodes } = await setUp(t);
    const sent = vi.fn((command: string, args: string[]) => redis.client.call(command, args));
    const store = redisStore({ send: sent });
    for (const _ of ["first", "again"]) {
      const first = open({ store });
      assert.equal(await countNodes([first]), 1);

      sent.mockClear();
      const others = Array.from({ length: 200 }, () => open({ store }));
      await first.close();
      assert.equal(await countNodes(others.slice(0, 1)), 1);
      assert.ok(sent.mock.calls.length < 50, `${sent.mock.calls.length} commands`);

      await Promise.all(others.map((limiter) => limiter.close()));
      await eventually(async () => assert.equal(await countNodes([]), 0));
    }
  });

  test("a second limiter with credit for the same policy is a node, and one that only watches is none", async (t) => {
    const { open, countNodes } = await setUp(t);
    assert.equal(await countNodes([open({ internal: { onlyWatches: true } })]), 0);
    const credit = { coordination: "hybrid", maxOvershoot: 0.25 } as const;
    assert.equal(await countNodes([open(), open({}, credit)]), 1);
    assert.equal(await countNodes([open({}, credit)]), 2);
  });

  test("with cacheDenials: false, an emptied Redis allows a denied key at once", async (t) => {
    t.onTestFinished(extendTimeouts());
    const { redis, open } = await setUp(t);
    const limiter = open({ store: redisStore({ url: redis.url, cacheDenials: false }) });
    for (const _ of ["first test", "next test"]) {
      assert.equal(await countAllowed([limiter], "ada"), 100);
      await redis.client.flushall();
    }
  });
});
