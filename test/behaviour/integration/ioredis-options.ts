// An application's ioredis client works with each option that changes how it sends a command or reads a reply.

import assert from "node:assert/strict";
import { after, before, type TestContext, test } from "node:test";
import type * as Ioredis from "ioredis";
import { createLimiter, type PolicyOptions, slidingWindow, tokenBucket } from "tidegate";
import { redisStore } from "tidegate/redis";
import { extendDeadlines, patiently } from "../../support/patient.ts";
import {
  type RedisCluster,
  type RedisServer,
  startRedis,
  startRedisCluster,
} from "../../support/redis-server.ts";

const OPTIONS = [
  {},
  { enableAutoPipelining: true },
  { stringNumbers: true },
  { protocol: 2 as const },
  { keyPrefix: "app:" },
  { keyPrefix: "app:", enableAutoPipelining: true },
];

const bucket = tokenBucket({ capacity: 3, refill: "7/d" });

/** Declares the tests, within a `describe`. @param load returns a version of ioredis. */
export function ioredisOptions(
  load: () => Promise<Pick<typeof Ioredis, "Cluster" | "Redis">>,
): void {
  let Redis: typeof Ioredis.Redis;
  let Cluster: typeof Ioredis.Cluster;
  let redis: RedisServer;
  let cluster: RedisCluster;
  after(extendDeadlines());
  before(async () => {
    ({ Redis, Cluster } = await load());
    [redis, cluster] = await Promise.all([startRedis(), startRedisCluster()]);
  });
  after(() => Promise.all([redis.stop(), cluster.stop()]));

  function open(
    t: TestContext,
    client: Ioredis.Redis | Ioredis.Cluster,
    api: PolicyOptions,
    maxBatch = 128,
  ) {
    const limiter = createLimiter({
      store: redisStore({ client, maxBatch }),
      policies: { api: patiently(api) },
      telemetry: {},
    });
    t.after(() => limiter.close().then(() => client.disconnect()));
    return limiter;
  }

  const requestsOf = (t: TestContext, length: number) =>
    Array.from({ length }, (_, index) => ({ policy: "api", key: `${t.name}:${index}` }));

  for (const options of OPTIONS) {
    for (const kind of ["a server", "a Cluster"]) {
      test(`${kind} counts exactly with ${JSON.stringify(options)}`, async (t) => {
        const servers = kind === "a server" ? [redis] : cluster.nodes;
        const addresses = servers.map(({ port }) => ({ host: "127.0.0.1", port }));
        const client =
          kind === "a server"
            ? new Redis({ ...addresses[0]!, ...options })
            : new Cluster(addresses, {
                ...options,
                redisOptions: { ...options, enableAutoPipelining: false },
              });
        const limiter = open(t, client, { limits: [bucket] });
        const requests = requestsOf(t, 30);
        const checkEach = async (remaining: number) => {
          for (const decision of await limiter.checkAll(requests))
            assert.partialDeepStrictEqual(decision, { source: "store", allowed: true, remaining });
        };
        await checkEach(2);
        await Promise.all(servers.map((server) => server.client.script("FLUSH")));
        await checkEach(1);
        await checkEach(0);
        // The answer for a blocked key has a text among its numbers.
        await limiter.block(requests[0]!, "1000d");
        const blocked = await limiter.peek(requests[0]!);
        assert.partialDeepStrictEqual(blocked, { source: "store", limitName: "blocked" });
      });
    }
  }

  test("the reply to plain checks is packed", async (t) => {
    const client = new Redis(redis.url);
    const limiter = open(t, client, { limits: [bucket] });
    const sent = t.mock.method(client, "sendCommand");
    await limiter.check(requestsOf(t, 1)[0]!);
    const check = sent.mock.calls.findLast((call) =>
      `${call.arguments[0].args[2]}`.includes(t.name),
    );
    assert.ok(Buffer.isBuffer(await check!.result));
  });

  test("a reply with more numbers than Lua can pack is a list", async (t) => {
    const limits = Array.from({ length: 8 }, (_, index) => {
      return slidingWindow({ limit: 5, window: `${index + 1}d` });
    });
    const limiter = open(t, new Redis(redis.url), { limits }, 1_000);
    for (const decision of await limiter.checkAll(requestsOf(t, 400)))
      assert.partialDeepStrictEqual(decision, { source: "store", remaining: 4 });
  });
}
