// A list charges several keys, all or nothing, although on a Cluster they lie in different slots. A list that one key
// denies must not keep others from the units of a shared key. assertDeniedListsHurtNobody() sends up to 1,000 lists at
// once and counts the allowed ones; each test gives it another way to send a list.
// test/outside/proxies/envoy-cluster.test.ts sends the same through Envoy.

import { once } from "node:events";
import type { AddressInfo } from "node:net";
import express, { type RequestHandler } from "express";
import { createLimiter } from "tidegate";
import { rateLimit } from "tidegate/express";
import { redisStore } from "tidegate/redis";
import {
  type RedisCluster,
  startRedisCluster,
  withoutRedis,
} from "tidegate-test-support/redis-server";
import { assertDeniedListsHurtNobody, POLICIES } from "tidegate-test-support/shared-limits";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { afterAll, beforeAll, describe, type TestContext, test } from "vitest";

beforeAll(extendTimeouts);

/** Connections open one by one. The gate holds their requests until all expected ones are there. */
function createGate() {
  let underWay = 0;
  const arrived: (() => void)[] = [];

  const middleware: RequestHandler = (_req, _res, next) => {
    arrived.push(next);
    underWay -= 1;
    if (underWay > 0) return;
    for (const proceed of arrived.splice(0)) proceed();
  };
  const expectRequest = () => {
    underWay += 1;
  };
  return { middleware, expectRequest };
}

describe("on a Cluster, a denied list hurts nobody else", { skip: withoutRedis }, () => {
  let cluster: RedisCluster;
  beforeAll(async () => {
    cluster = await startRedisCluster();
  });
  afterAll(() => cluster.stop());

  function open(t: TestContext) {
    const store = redisStore({ url: cluster.url, prefix: t.task.name });
    const limiter = createLimiter({ store, policies: POLICIES });
    t.onTestFinished(() => limiter.close());
    return limiter;
  }

  for (const call of ["check", "reserve"] as const)
    test(call, async (t) => {
      const limiter = open(t);
      await assertDeniedListsHurtNobody(async (keys) => {
        const list = Object.entries(keys).map(([policy, key]) => ({ policy, key }));
        return (await limiter[call](list)).allowed;
      });
    });

  test("Express", async (t) => {
    // The query is the list: ?endpoint=search&user=bot names two policies and their keys.
    const limit = rateLimit({
      limiter: open(t),
      policy: (req) => Object.keys(req.query),
      key: (req, policy) => `${req.query[policy]}`,
    });

    const gate = createGate();
    const application = express().use(gate.middleware, limit, (_req, res) => void res.end());
    const backlog = 2_000;
    const server = application.listen(0, "127.0.0.1", backlog);
    t.onTestFinished(() => server.close().closeAllConnections());
    await once(server, "listening");
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;

    await assertDeniedListsHurtNobody(async (keys) => {
      gate.expectRequest();
      return (await fetch(`${url}?${new URLSearchParams(keys)}`)).ok;
    });
  });
});
