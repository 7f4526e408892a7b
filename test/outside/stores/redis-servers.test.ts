// The servers and proxies that docs/reference/stores.md lists. Each must pass two groups of assertions: `assertExact`,
// that concurrent checks get exactly their limit, and `assertShared`, for all else that nodes keep in Redis. The
// proxies spread keys over three shared servers, with or without regard for hash tags, the {part} of a key that keeps
// related keys together. Each use of a server gets a new prefix for its keys.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { Redis } from "ioredis";
import {
  concurrency,
  createLimiter,
  fixedWindow,
  slidingLog,
  tokenBucket,
  type Warning,
} from "tidegate";
import { connectRedis } from "tidegate/internal/redis";
import { type RedisStoreOptions, redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { patient } from "tidegate-test-support/patient-policies";
import { type RedisServer, startRedis } from "tidegate-test-support/redis-server";
import { protocolOf, type SharedTestStore } from "tidegate-test-support/stores";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { afterAll, beforeAll, type TestContext, test } from "vitest";
import { systemTimers } from "../../../packages/control/src/base/timers.ts";
import { ThroughRedis } from "../../../packages/control/src/cluster/through-redis.ts";
import { redisClaims } from "../../../packages/server/src/node/cluster/redis-claims.ts";
import { startNode } from "../../../packages/server/test/frontends/admin/support.ts";
import { envoy, server, startProgram, twemproxy } from "./redis-proxies.ts";

/** The installed servers, each as "PACKAGE=VERSION" with the folder of its program. */
const STORES: [name: string, bin: string][] = JSON.parse(process.env.TIDEGATE_TEST_STORES!);
const KEYS = Array.from({ length: 40 }, (_, index) => `user-${index * 7_919}`);
const policies = patient({
  bucket: { limits: [tokenBucket({ capacity: 10, refill: "1/d" })] },
  log: { limits: [slidingLog({ limit: 10, window: "1d" })] },
  window: { limits: [fixedWindow({ limit: 10, window: "36500d" })] },
  /** Goes into lists with `window`, which denies first. */
  roomy: { limits: [fixedWindow({ limit: 20, window: "36500d" })] },
  jobs: { limits: [concurrency({ limit: 2, ttl: "1h" })] },
});

let shards: RedisServer[];
let prefixNumber = 0;
afterAll(extendTimeouts());
beforeAll(async () => {
  shards = await Promise.all([1, 2, 3].map(() => startRedis()));
});
afterAll(() => Promise.all(shards.map((shard) => shard.stop())));
const shardPorts = () => shards.map(({ port }) => port);

function openLimiter(context: TestContext, options: RedisStoreOptions) {
  const warnings: Warning[] = [];
  const telemetry = {
    onWarning(warning: Warning) {
      // The servers of these tests save nothing, so that warning is expected.
      if (!warning.code.endsWith("_PERSISTENT")) warnings.push(warning);
    },
  };
  const limiter = createLimiter({ store: redisStore(options), policies, telemetry });
  context.onTestFinished(() => limiter.close());
  return Object.assign(limiter, { warnings });
}

type TestLimiter = ReturnType<typeof openLimiter>;

/** Checks each key 25 times in each of three ways: plainly, with an id, and in a list. */
async function assertConcurrentChecks(limiter: TestLimiter): Promise<void> {
  const passed = { bucket: 0, log: 0, window: 0 };

  // Each round begins with another key. The first one is made before the connection is open.
  for (let round = 0; round < 25; round += 1) {
    const keys = [...KEYS.slice(round), ...KEYS.slice(0, round)];
    const calls = keys.flatMap((key) => [
      limiter.check({ policy: "bucket", key }),
      limiter.check({ policy: "log", key }, { id: `${round}` }),
      limiter.check([
        { policy: "roomy", key },
        { policy: "window", key },
      ]),
    ]);
    for (const { allowed, policy, source } of await Promise.all(calls)) {
      assert.match(source, /^(store|cache)$/);
      if (allowed) passed[policy as "log"] += 1;
    }
  }
  // Each of the 40 keys has a limit of 10.
  assert.deepEqual(passed, { bucket: 400, log: 400, window: 400 });
  // Only the 10 allowed lists have taken from the 20 of `roomy`.
  assert.equal((await limiter.peek({ policy: "roomy", key: KEYS[0]! })).remaining, 10);
}

async function assertReservations(limiter: TestLimiter): Promise<void> {
  const reservation = await limiter.reserve({ policy: "log", key: "a", cost: 9 });
  assert.equal((await limiter.settle(reservation, 4)).remaining, 6);

  const permit = await limiter.reserve({ policy: "jobs", key: "a", cost: 2 });
  // A limit that gets a name gets another Redis key for its entries. The 4 units and the permits must move along.
  const log = slidingLog({ limit: 10, window: "1d", name: "named" });
  const jobs = concurrency({ limit: 2, ttl: "1h", name: "named" });
  limiter.setPolicy("log", { ...policies.log, limits: [log] });
  limiter.setPolicy("jobs", { ...policies.jobs, limits: [jobs] });
  assert.equal((await limiter.refund({ policy: "log", key: "a", cost: 3 })).remaining, 9);
  assert.equal((await limiter.settle(permit)).settled, true);
}

/** Asserts exact counts under concurrent checks, and returns the codes of the limiter's warnings. */
async function assertExact(context: TestContext, options: RedisStoreOptions): Promise<string[]> {
  prefixNumber += 1;
  const limiter = openLimiter(context, { ...options, prefix: `p${prefixNumber}` });
  await assertConcurrentChecks(limiter);
  await assertReservations(limiter);
  await limiter.close();
  return limiter.warnings.map(({ code }) => code);
}

/** A node gives credit, and pays for it. */
async function assertCredit(context: TestContext, url: string): Promise<void> {
  const limiter = openLimiter(context, { url, prefix: `credit${prefixNumber}` });
  limiter.setPolicy("bucket", { ...policies.bucket, coordination: "hybrid" });
  const request = { policy: "bucket", key: "a" } as const;
  await eventually(async () => {
    await limiter.reset(request);
    await limiter.check({ ...request, cost: 5 });
    assert.equal((await limiter.check(request)).source, "credit");
  });
  await limiter.close();
  const other = openLimiter(context, { url, prefix: `credit${prefixNumber}` });
  // The close has paid the unit on credit, which leaves 10 - 5 - 1.
  assert.equal((await other.peek(request)).remaining, 4);
}

/** The log of changes keeps an entry, and a read from its digest returns nothing new. */
async function assertChangeLog(redis: ThroughRedis): Promise<void> {
  const head = { digest: 0, secret: "s", compactedAt: "", lastAt: "2027-01-31T12:00:00.000Z" };
  assert.equal(await redis.write({ head, added: [[7, "change"]], removed: [] }), true);

  const page = { ...head, digest: 7, position: 1, isLast: true };
  const { wallMs, redis: origin, ...read } = await redis.read(0, 0);
  assert.deepEqual(read, { ...page, entries: ["change"] });
  assert.ok(wallMs > Date.UTC(2020, 0));

  const again = await redis.read(7, 0);
  const { uptimeMs } = again.redis!;
  assert.ok(uptimeMs >= origin!.uptimeMs);
  assert.deepEqual(
    { ...again, wallMs },
    { ...page, entries: [], redis: { ...origin, uptimeMs }, wallMs },
  );
}

/** A step of the history is written only once, and can be read. */
async function assertHistory(redis: ThroughRedis): Promise<void> {
  const step = { before: null, after: "a step of the history", ttlMs: 600_000 };
  const swap = () => redis.steps.swap("1-1", { ...step, part: "a part" });

  assert.deepEqual([await swap(), await swap()], [true, false]);
  assert.deepEqual(await redis.steps.get(["1-0", "1-1"]), [null, `${step.after}\na part`]);
}

/** Two services see each other, and an override of one reaches the other. */
async function assertServicesMeet(context: TestContext, url: string): Promise<void> {
  const settings = { store: url, redis: { prefix: `service${prefixNumber}` } };
  const [writer, reader] = [await startNode(context, settings), await startNode(context, settings)];

  await eventually(() => writer.override({ key: "a", blocked: true }));

  await eventually(async () => {
    assert.equal((await reader.check("a")).limitName, "blocked");
    assert.equal((await writer.status()).nodes.length, 2);
  });
  await Promise.all([writer.service.drain(), reader.service.drain()]);
}

/** The store counts the limiters that have announced a policy. */
async function assertLimitersCounted(context: TestContext, url: string): Promise<void> {
  const store = protocolOf(redisStore({ url, prefix: `nodes${prefixNumber}` })) as SharedTestStore;
  store.attach(undefined);
  context.onTestFinished(() => store.detach(undefined));

  await store.announce("one", 60_000, "api");

  assert.deepEqual(await store.announce("other", 60_000, "api"), [["api", 2]]);
}

/** Asserts all that nodes share through Redis, beside plain counts. */
async function assertShared(context: TestContext, url: string): Promise<void> {
  await assertCredit(context, url);

  // Without hash tags, the keys of some prefixes are on one server by chance.
  for (const prefix of ["a", "b", "c", "d", "e", "f"].map((letter) => `${letter}${prefixNumber}`)) {
    const node = { name: "node", report: async () => "" };
    const redis = new ThroughRedis(connectRedis(url), prefix, node as never, systemTimers);
    context.onTestFinished(() => redis.close());

    await assertChangeLog(redis);
    await assertHistory(redis);
    const claims = await redisClaims(redis)("claim", 0);
    assert.equal(claims[0]![2], "claim");
    await redis.close();
  }

  await assertServicesMeet(context, url);
  await assertLimitersCounted(context, url);
}

for (const [name, bin] of STORES) {
  test(`${name} is exact, and the page lists it`, async (context) => {
    const url = await startProgram(context, server(name, bin));

    assert.deepEqual(await assertExact(context, { url }), []);
    await assertShared(context, url);

    const path = new URL("../../../docs/reference/stores.md", import.meta.url);
    const page = readFileSync(path, "utf8");
    assert.ok(page.includes(/=(\d+\.\d+)/.exec(name)![1]!));
  });
}

for (const proxy of [envoy, twemproxy]) {
  for (const keepsTags of [true, false]) {
    const tags = `${keepsTags ? "with" : "without"} hash tags`;
    test(`trap 35: ${proxy.name} over three servers is exact, ${tags}`, async (context) => {
      const url = await startProgram(context, proxy(shardPorts(), { keepsTags }));

      assert.deepEqual(await assertExact(context, { url }), []);
      assert.deepEqual(
        await assertExact(context, { url, hashTag: ({ key }) => key }),
        keepsTags ? [] : ["TIDEGATE_REDIS_IGNORES_TAGS"],
      );

      const plain = { protocol: 2, enableReadyCheck: false, disableClientInfo: true } as const;
      const client = new Redis(url, plain);
      context.onTestFinished(() => client.disconnect());
      assert.deepEqual(await assertExact(context, { client }), []);
      client.disconnect();

      await assertShared(context, url);
    });
  }

  test(`${proxy.name}: lists that wait for the first connection count each key on its server`, async (context) => {
    const url = await startProgram(context, proxy(shardPorts(), { keepsTags: false }));
    const limiter = openLimiter(context, { url, prefix: `burst-${proxy.name}` });

    const lists = Array.from({ length: 1_000 }, (_, index) =>
      limiter.check([
        { policy: "roomy", key: KEYS[index % KEYS.length]! },
        { policy: "window", key: "common" },
      ]),
    );

    const allowed = (await Promise.all(lists)).filter(({ allowed }) => allowed);
    assert.equal(allowed.length, 10);
  });

  test(`${proxy.name}: a server that has lost its data is reported`, async (context) => {
    const redis = await startRedis();
    context.onTestFinished(() => redis.stop());
    const url = await startProgram(
      context,
      proxy([shards[0]!.port, redis.port], { keepsTags: true }),
    );
    const limiter = openLimiter(context, { url, prefix: `lost-${proxy.name}` });
    const checkEach = async () => {
      for (const key of KEYS) {
        assert.equal((await limiter.check({ policy: "roomy", key, cost: 0 })).source, "store");
      }
    };
    await checkEach();
    // The store notices a loss by a mark that it has left on the server.
    await eventually(async () => assert.notDeepEqual(await redis.client.keys("*:mark"), []));

    await redis.client.multi().flushall().script("FLUSH").exec();
    await eventually(async () => {
      await checkEach();
      assert.equal(limiter.warnings[0]?.code, "TIDEGATE_STORE_LOST_DATA");
    });
  });

  test(`${proxy.name} over one server keeps all keys in one call, and shows eviction`, async (context) => {
    const redis = await startRedis({ args: ["--maxmemory-policy", "allkeys-lru"] });
    context.onTestFinished(() => redis.stop());
    const url = await startProgram(context, proxy([redis.port], { keepsTags: false }));

    assert.deepEqual(await assertExact(context, { url }), ["TIDEGATE_REDIS_EVICTS"]);
    const calls = /cmdstat_evalsha:calls=(\d+)/.exec(await redis.client.info("commandstats"))![1];
    assert.ok(Number(calls) < 400, `${calls} calls for 4,000 requests`);
  });
}

test("twemproxy rejects a database number, and the error names that", async (context) => {
  const url = await startProgram(context, twemproxy(shardPorts(), { keepsTags: true }));
  await assert.rejects(
    openLimiter(context, { url: `${url}/1` }).ping(),
    /rejects a database number/,
  );
});
