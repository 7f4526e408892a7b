// Lists across the slots of a real Cluster. test/outside/proxies/envoy-cluster.test.ts sends the same through Envoy.

import { once } from "node:events";
import type { AddressInfo } from "node:net";
import express, { type RequestHandler } from "express";
import { createLimiter } from "tidegate";
import { rateLimit } from "tidegate/express";
import { redisStore } from "tidegate/redis";
import { extendTimeouts } from "tidegate-test-support/patient";
import {
  type RedisCluster,
  startRedisCluster,
  withoutRedis,
} from "tidegate-test-support/redis-server";
import { assertDeniedListsHurtNobody, POLICIES } from "tidegate-test-support/shared-limits";
import { afterAll, beforeAll, describe, type TestContext, test } from "vitest";

beforeAll(extendTimeouts);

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
    const limit = rateLimit({
      limiter: open(t),
      policy: (req) => Object.keys(req.query),
      key: (req, policy) => `${req.query[policy]}`,
    });

    let underWay = 0;
    const arrived: (() => void)[] = [];
    // Connections open one by one. This lets their requests reach the middleware at once.
    const gather: RequestHandler = (_req, _res, next) => {
      arrived.push(next);
      underWay -= 1;
      if (underWay === 0) for (const proceed of arrived.splice(0)) proceed();
    };
    const application = express().use(gather, limit, (_req, res) => void res.end());
    const backlog = 2_000;
    const server = application.listen(0, "127.0.0.1", backlog);
    t.onTestFinished(() => server.close().closeAllConnections());
    await once(server, "listening");
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;

    await assertDeniedListsHurtNobody(async (keys) => {
      underWay += 1;
      return (await fetch(`${url}?${new URLSearchParams(keys)}`)).ok;
    });
  });
});
