// `tidegate migrate` adds the counts that a service has saved in files to those in Redis. Each unit must arrive once,
// however often the command runs. The tests have two limiters with a policy for each algorithm: `inFiles` counts in
// memory and is saved as a service would save it, and `inRedis` reads the result. The first also serves as the
// reference, so units that are spent in Redis are spent there too.

import assert from "node:assert/strict";
import { cpSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  calendarWindow,
  concurrency,
  createLimiter,
  fixedWindow,
  type Limiter,
  leakyBucket,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { SavedStore, wrapStore } from "tidegate/internal/service";
import { redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { nameTwins } from "tidegate-test-support/name-twins";
import { extendTimeouts } from "tidegate-test-support/patient";
import { startRedis, startRedisCluster, withoutRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { beforeAll, describe, type TestContext, test } from "vitest";
import { Database, setMeta } from "../../../src/node/database/database.ts";
import { POLICIES } from "../../config/support.ts";
import { runHere } from "../support.ts";

beforeAll(extendTimeouts);

const DAY_MS = 86_400_000;
const CREDITS = 100_000;
const credits = fixedWindow({ name: "credits", limit: CREDITS, window: "36500d" });
const log = slidingLog({ name: "log", limit: 100, window: "10d" });
const LIMITS = {
  credits: [credits],
  log: [log],
  bucket: [tokenBucket({ capacity: 100, refill: "1/d" })],
  leaky: [leakyBucket({ queue: 100, rate: "1/d" })],
  sliding: [slidingWindow({ limit: 100, window: "7d" })],
  week: [calendarWindow({ limit: 100, per: "week", keepPrevious: true })],
  several: [concurrency({ limit: 100, ttl: "1h" }), log, credits],
  twins: nameTwins([100, 200].map((limit) => slidingLog({ limit, window: "10d" }))),
  units: [credits, fixedWindow({ unit: "tokens", limit: 500, window: "36500d" })],
};

/** Writes the counts of `store` to the database in `folder`, in the format of a service. */
async function writeCounts(folder: string, store: SavedStore, savedMs: number) {
  const database = await new Database().open(folder, "");
  for (const page of store.snapshot())
    await database.write(["INSERT INTO counts VALUES (NULL, crc32(?), ?)", page, page]);
  await database.write(setMeta("times", { savedMs, latestMs: savedMs }));
  await database.close();
}

/**
 * Returns a limiter in memory, whose clock starts a week ago, and one on Redis. `save` writes the counts of the first
 * to the folder of a port, as a service does. The first save is also kept in the folder "copy".
 */
async function setUp(t: TestContext, url: string, coordination = "central") {
  const policiesWith = (options: object) =>
    Object.fromEntries(
      Object.entries(LIMITS).map(([name, limits]) => [name, { limits, ...options }]),
    );
  const clock = { agoMs: 7 * DAY_MS, now: () => 1_000 * (Date.now() - clock.agoMs) };
  const store = new SavedStore({ clock });
  const inFiles = createLimiter({ policies: policiesWith({}), store: wrapStore(store), clock });
  const policies = policiesWith({ timeout: "1s", coordination });
  const inRedis = createLimiter({
    policies,
    store: redisStore({ url }),
    telemetry: { onWarning() {} },
  });
  t.onTestFinished(async () => {
    await Promise.all([inFiles.close(), inRedis.close()]);
  });
  await eventually(() => inRedis.ping());

  const directory = temporaryFolder("migrate");
  writeFileSync(
    join(directory, "tidegate.yaml"),
    `store: ${url}\ncoordination: ${coordination}\n${POLICIES}`,
  );

  let saves = 0;
  async function save(port = 8080) {
    saves += 1;
    const folder = join(directory, `tidegate.data/port-${port}`);
    mkdirSync(folder, { recursive: true });
    await writeCounts(folder, store, saves);
    if (saves === 1)
      cpSync(join(directory, "tidegate.data"), join(directory, "copy"), { recursive: true });
  }
  const migrate = (...args: string[]) => runHere(["migrate", ...args], {}, directory);
  return { clock, inFiles: inFiles as Limiter, inRedis: inRedis as Limiter, save, migrate };
}

/** Spends `units` in every policy. It reserves and settles them, so that no permit stays held. */
async function spend(limiter: Limiter, key: string, units: number) {
  for (const policy of Object.keys(LIMITS)) {
    const request = { policy, key, cost: policy === "units" ? { tokens: units } : units };
    const reservation = await limiter.reserve(request);
    assert.ok(reservation.allowed, policy);
    await limiter.settle({ ...request, id: reservation.id });
  }
}

/** Leaves out the source, and the times, which depend on the moment of the call. */
async function usageOf(limiter: Limiter, request: { policy: string; key: string }) {
  const text = JSON.stringify(await limiter.usage(request));
  return JSON.parse(text, (name, value) => (/(Ms|At|source)$/.test(name) ? undefined : value));
}

describe("tidegate migrate", { skip: withoutRedis }, () => {
  test("hybrid policies get their counts, and a warning about earlier blocks", async (t) => {
    const redis = await startRedis();
    t.onTestFinished(() => redis.stop());
    const { clock, inFiles, inRedis, save, migrate } = await setUp(t, redis.url, "hybrid");
    clock.agoMs = 0;
    await spend(inFiles, "ada", 7);
    // Memory counts this window as a log.
    const withSmallWindow = {
      policy: "sliding",
      key: "bob",
      limits: [slidingWindow({ limit: 10, window: "7d" })],
    };
    await inFiles.check({ ...withSmallWindow, cost: 7 });
    await save();

    assert.match((await migrate()).stderr, /coordination hybrid.*`tidegate block`/);

    const ofAda = Object.keys(LIMITS).map((policy) => ({ policy, key: "ada" }));
    for (const request of [...ofAda, withSmallWindow]) {
      const migrated = await inRedis.peek(request);
      const original = await inFiles.peek(request);
      assert.equal(migrated.remaining, original.remaining, JSON.stringify(request));
    }
  });

  for (const { name, start, options } of [
    { name: "one server", start: startRedis, options: {} },
    { name: "a Cluster", start: startRedisCluster, options: { tags: "long" } },
  ] as const) {
    test(`adds the counts of all algorithms to ${name}, once`, options, async (t) => {
      const redis = await start();
      t.onTestFinished(() => redis.stop());
      const { clock, inFiles, inRedis, save, migrate } = await setUp(t, redis.url);
      const keys = ["both", "only in {files} é%", "long".repeat(100)];
      const withOwnLimits = { policy: "credits", key: "both", limits: [log] };
      const blocked = ["eve", "mallory"].map((key) => ({ policy: "credits", key }));

      // A week ago, and today.
      for (const key of keys) await spend(inFiles, key, 20);
      clock.agoMs = 0;
      for (const key of keys) await spend(inFiles, key, 7);
      await inFiles.check({ ...withOwnLimits, cost: 11 });
      await inFiles.check([{ ...withOwnLimits, key: keys[1]! }, blocked[1]!]);
      await inFiles.block(blocked[0]!, "1h");
      await save();
      // Between the save and the migration, Redis already gets traffic.
      for (const limiter of [inFiles, inRedis]) await spend(limiter, "both", 3);
      await inRedis.block(blocked[1]!, "1h");

      // Neither a second run nor a run on the copy may add anything.
      for (const args of [[], [], ["--from", "copy"]]) {
        const { code, stderr } = await migrate(...args);
        assert.deepEqual({ code, stderr }, { code: 0, stderr: "" });
        const requests = Object.keys(LIMITS).flatMap((policy) =>
          keys.map((key) => ({ policy, key })),
        );
        for (const request of [...requests, withOwnLimits])
          assert.deepEqual(await usageOf(inRedis, request), await usageOf(inFiles, request));
        for (const request of blocked) assert.equal((await inRedis.peek(request)).allowed, false);
      }

      // The entries of a log keep their times. Of its 100 units in 10 days, 20 were spent a week ago and 10 today.
      // So a cost of 90 fits when the 20 expire, and one of 91 only when those of today do.
      const daysUntilAllowed = async (cost: number) =>
        Math.round(
          (await inRedis.peek({ policy: "log", key: "both", cost })).retryAfterMs! / DAY_MS,
        );
      assert.equal(await daysUntilAllowed(90), 3);
      assert.equal(await daysUntilAllowed(91), 10);
    });
  }

  test("adds only the new units after a return to the files, and ignores an older copy", async (t) => {
    const redis = await startRedis();
    t.onTestFinished(() => redis.stop());
    const { clock, inFiles, inRedis, save, migrate } = await setUp(t, redis.url);

    for (const { units, agoMs } of [
      { units: 20, agoMs: 7 * DAY_MS },
      { units: 7, agoMs: 1_000 },
      { units: 30, agoMs: 0 },
    ]) {
      clock.agoMs = agoMs;
      await spend(inFiles, "ada", units);
      await save();
      for (const args of [[], ["--from", "copy"]]) assert.equal((await migrate(...args)).code, 0);
      if (units === 7) await spend(inRedis, "ada", 3);
    }

    // The reference also needs the units that were spent in Redis.
    await spend(inFiles, "ada", 3);
    for (const policy of Object.keys(LIMITS)) {
      const request = { policy, key: "ada" };
      assert.deepEqual(await usageOf(inRedis, request), await usageOf(inFiles, request));
    }
  });

  test("adds up two folders with equal counts", async (t) => {
    const redis = await startRedis();
    t.onTestFinished(() => redis.stop());
    const { inFiles, inRedis, save, migrate } = await setUp(t, redis.url);
    const request = { policy: "credits", key: "ada" };
    await inFiles.check({ ...request, cost: 40 });
    for (const port of [8080, 9090]) await save(port);

    await migrate();

    assert.equal((await inRedis.peek(request)).remaining, CREDITS - 2 * 40);
  });

  test("counts each unit once after an interruption, beside requests and a second command", async (t) => {
    const redis = await startRedis();
    t.onTestFinished(() => redis.stop());
    const { inFiles, inRedis, save, migrate } = await setUp(t, redis.url);
    const requests = Array.from({ length: 200 }, (_, key) => ({
      policy: "credits",
      key: `${key}`,
    }));
    for (const request of requests) await inFiles.check({ ...request, cost: 40 });
    await save();

    // Redis permits only keys of one or two digits, so the migration fails halfway.
    await redis.client.acl(
      "SETUSER",
      "default",
      "resetkeys",
      "~*{ping}*",
      "~*{credits:?}*",
      "~*{credits:??}*",
    );
    assert.match((await migrate()).stderr, /not complete: NOPERM.*\n.*run the command again/);
    // Some keys already have the mark of a migration.
    assert.ok((await redis.client.keys("*:from:*")).length > 0);
    await redis.client.acl("SETUSER", "default", "allkeys");

    // Two commands finish the work at once, while each round of checks takes one more unit of every key.
    let rounds = 0;
    let isDone = false;
    const migrations = Promise.all([migrate(), migrate()]).finally(() => {
      isDone = true;
    });
    for (; !isDone && rounds < 100; rounds += 1) await inRedis.check(requests);

    assert.deepEqual(
      (await migrations).map(({ code }) => code),
      [0, 0],
    );
    for (const request of requests)
      assert.equal((await inRedis.peek(request)).remaining, CREDITS - 40 - rounds);
    for (const key of await redis.client.keys("*credits*"))
      assert.ok((await redis.client.pttl(key)) > 0);
  });
});
