// Checks that leave before the end of their turn. If the process is busy for the rest of it, that is no outage.

import assert from "node:assert/strict";
import { after, before, describe, type TestContext, test } from "node:test";
import { Cluster, Redis } from "ioredis";
import { createLimiter, fixedWindow } from "tidegate";
import { type RedisStoreOptions, redisStore } from "tidegate/redis";
import { adaptClient } from "../../../packages/tidegate/src/stores/redis/client.ts";
import { eventually } from "../../support/eventually.ts";
import { type RedisServer, startRedis, withoutRedis } from "../../support/redis-server.ts";

const DEADLINE_MS = 200;
const api = { limits: [fixedWindow({ limit: 1_000_000, window: "24h" })], deadline: DEADLINE_MS };

describe("a long turn", { skip: withoutRedis }, () => {
  let server: RedisServer;
  before(async () => {
    server = await startRedis();
  });
  after(() => server.stop());

  /** A busy machine may miss a deadline, so it tries again. Without the store's care, every try fails. */
  async function assertAnswered(
    context: TestContext,
    store: RedisStoreOptions,
    { checks = 1, prepare = () => server.client.ping() as Promise<unknown> },
  ) {
    const limiter = createLimiter({ store: redisStore(store), policies: { api }, telemetry: {} });
    context.after(() => limiter.close());
    const check = async () => (await limiter.check({ policy: "api", key: "k" })).source;
    await eventually(async () => {
      assert.equal(await check(), "store");
      await prepare();
      const sources = Promise.all(Array.from({ length: checks }, check));
      await Promise.resolve();
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, DEADLINE_MS + 50);
      assert.deepEqual(new Set(await sources), new Set(["store"]));
    });
  }

  for (const checks of [1, 200]) {
    test(`leaves time to send a lost script again, for ${checks} at once`, (context) => {
      const prepare = () => server.client.script("FLUSH");
      return assertAnswered(context, { url: server.url }, { checks, prepare });
    });
  }

  for (const option of ["commandTimeout", "socketTimeout"]) {
    test(`does not use up the ${option} of a client`, async (context) => {
      const client = new Redis(server.url, { [option]: DEADLINE_MS }).on("error", () => {});
      context.after(() => client.disconnect());
      await assertAnswered(context, { client }, {});
      const cluster = new Cluster([], { lazyConnect: true, redisOptions: { [option]: 1 } });
      assert.equal(adaptClient(cluster).hasTimeout, true);
    });
  }
});
