// An application with a limiter for each purpose, on a real Redis. Under `onStoreFailure: "share"`, each node allows
// its share of a limit in an outage. The limiters of one process must therefore announce themselves as one node, and
// count together while Redis is down.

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
import { patiently } from "tidegate-test-support/patient-policies";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { sized } from "tidegate-test-support/size";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { describe, type TestContext, test, vi } from "vitest";

const LIMIT = 100;
const limits = [tokenBucket({ capacity: LIMIT, refill: "1/1d" })];

async function setUp(t: TestContext) {
  const redis = await startRedis();
  t.onTestFinished(redis.stop);
  const warningCodes: string[] = [];
  const telemetry = { onWarning: ({ code }: { code: string }) => warningCodes.push(code) };

  function open(
    { store = redisStore({ url: redis.url }), ...options }: Partial<LimiterOptions> = {},
    policyOptions?: Partial<PolicyOptions>,
  ) {
    const policies = { api: patiently({ limits, onStoreFailure: "share", ...policyOptions }) };
    const limiter = createLimiter<string>({ store, policies, telemetry, ...options });
    t.onTestFinished(() => limiter.close());
    return limiter;
  }

  /** Returns the number of nodes in Redis. It pings first, since a ping follows a limiter's first announcement. */
  async function countNodes(limiters: Limiter[]) {
    for (const limiter of [...limiters, ...limiters]) await eventually(() => limiter.ping());
    return redis.client.zcount("tidegate:nodes", 0, "+inf");
  }

  return { redis, warningCodes, open, countNodes };
}

/** Sends more checks than the limit allows, through the limiters in turn. */
async function countAllowed(limiters: Limiter[], key: string) {
  let allowed = 0;
  for (let call = 0; call < LIMIT + 20; call += 1) {
    const decision = await limiters[call % limiters.length]!.check({ policy: "api", key });
    if (decision.allowed) allowed += 1;
  }
  return allowed;
}

describe("many limiters in one process", { skip: withoutRedis }, () => {
  for (const stores of ["one store", "a store each"])
    test(`are one node, and allow the whole limit once in an outage: ${stores}`, async (t) => {
      const { redis, warningCodes, open, countNodes } = await setUp(t);
      const store = stores === "one store" ? redisStore({ url: redis.url }) : undefined;
      const limiters = Array.from({ length: sized(8, 2) }, () => open({ store }));
      assert.equal(await countNodes(limiters), 1);

      await redis.stop();
      assert.equal(await countAllowed(limiters, "through all"), LIMIT);
      assert.equal(await countAllowed(limiters.slice(-1), "through one"), LIMIT);
      assert.equal(await countAllowed([open({ store })], "through all"), 0);
      if (store) assert.ok(warningCodes.filter((code) => code.endsWith("UNAVAILABLE")).length <= 1);
    });

  test("report one failure once", async (t) => {
    t.onTestFinished(extendTimeouts());
    const { redis, warningCodes, open } = await setUp(t);
    const send = vi.fn((command: string, args: string[]) => redis.client.call(command, args));
    const store = redisStore({ send });
    const limiters = Array.from({ length: 8 }, () => open({ store }));
    await countAllowed(limiters, "before");

    send.mockImplementation(() => Promise.reject(new Error("no route")));
    await Promise.all(limiters.map((limiter) => limiter.check({ policy: "api", key: "ada" })));
    await Promise.all(limiters.map((limiter) => limiter.close()));

    assert.equal(warningCodes.filter((code) => code === "TIDEGATE_STORE_FAILED").length, 1);
  });

  test("count apart in an outage if their clients differ in keyPrefix", async (t) => {
    const { redis, open } = await setUp(t);
    await redis.stop();

    for (const keyPrefix of ["one:", "other:"]) {
      const client = redis.client
        .duplicate({ keyPrefix, retryStrategy: () => null })
        .on("error", () => {});
      assert.equal(await countAllowed([open({ store: redisStore({ client }) })], "ada"), LIMIT);
    }
  });

  test("further limiters on a store send nothing, and the node leaves with the last", async (t) => {
    const { redis, open, countNodes } = await setUp(t);
    const sent = vi.fn((command: string, args: string[]) => redis.client.call(command, args));
    const store = redisStore({ send: sent });
    // The second round shows that a store can announce itself again after its node has left.
    for (const _ of ["first", "again"]) {
      const first = open({ store });
      assert.equal(await countNodes([first]), 1);

      sent.mockClear();
      const others = Array.from({ length: 200 }, () => open({ store }));
      await first.close();
      assert.equal(await countNodes(others.slice(0, 1)), 1);
      // Pings and announcements go on, but there is far less than a command for each of the 200 limiters.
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
      assert.equal(await countAllowed([limiter], "ada"), LIMIT);
      await redis.client.flushall();
    }
  });
});
