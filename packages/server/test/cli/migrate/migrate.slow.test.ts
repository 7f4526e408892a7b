// `tidegate migrate` adds the counts that a service has saved in files to those in Redis. Each unit must arrive once,
// however often the command runs. The tests have two limiters with a policy for each algorithm: `inMemory` is saved to
// files as a service would save it, and `inRedis` reads the result. Afterwards, both must show the same usage.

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
 * to the folder of a port, as a service does. `backUp` copies the saved files to the folder "copy".
 */
async function setUp(t: TestContext, url: string, coordination = "central") {
  const policiesWith = (options: object) =>
    Object.fromEntries(
      Object.entries(LIMITS).map(([name, limits]) => [name, { limits, ...options }]),
    );
  const clock = { agoMs: 7 * DAY_MS, now: () => 1_000 * (Date.now() - clock.agoMs) };
  const store = new SavedStore({ clock });
  const inMemory = createLimiter({ policies: policiesWith({}), store: wrapStore(store), clock });
  const policies = policiesWith({ timeout: "1s", coordination });
  const inRedis = createLimiter({
    policies,
    store: redisStore({ url }),
    telemetry: { onWarning() {} },
  });
  t.onTestFinished(async () => {
    await Promise.all([inMemory.close(), inRedis.close()]);
  });
  await eventually(() => inRedis.ping());

  const directory = temporaryFolder("migrate");
  writeFileSync(
    join(directory, "tidegate.yaml"),
    `store: ${url}\ncoordination: ${coordination}\n${POLICIES}`,
  );

  // Each save is dated a millisecond after the one before.
  let savedMs = 0;
  async function save(port = 8080) {
    savedMs += 1;
    const folder = join(directory, `tidegate.data/port-${port}`);
    mkdirSync(folder, { recursive: true });
    await writeCounts(folder, store, savedMs);
  }
  const backUp = () =>
    cpSync(join(directory, "tidegate.data"), join(directory, "copy"), { recursive: true });
  const migrate = (...args: string[]) => runHere(["migrate", ...args], {}, directory);
  return {
    clock,
    inMemory: inMemory as Limiter,
    inRedis: inRedis as Limiter,
    save,
    backUp,
    migrate,
  };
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

type Limiters = Record<"inMemory" | "inRedis", Limiter>;

const inEachPolicy = (key: string) => Object.keys(LIMITS).map((policy) => ({ policy, key }));

async function assertSameUsage(
  { inMemory, inRedis }: Limiters,
  requests: readonly { policy: string; key: string }[],
) {
  for (const request of requests) {
    assert.deepEqual(await usageOf(inRedis, request), await usageOf(inMemory, request));
  }
}

async function daysUntilAllowed(
  limiter: Limiter,
  request: { policy: string; key: string; cost: number },
) {
  const { retryAfterMs } = await limiter.peek(request);
  return Math.round(retryAfterMs! / DAY_MS);
}

describe("all algorithms", { skip: withoutRedis }, () => {
  const keys = ["both", "only in {files} é%", "long".repeat(100)];
  const withOwnLimits = { policy: "credits", key: "both", limits: [log] };
  const blockedInMemory = { policy: "credits", key: "eve" };
  const blockedInRedis = { policy: "credits", key: "mallory" };

  for (const { name, start, options } of [
    { name: "one server", start: startRedis, options: {} },
    { name: "a Cluster", start: startRedisCluster, options: { tags: "long" } },
  ] as const) {
    test(`adds the counts of all algorithms to ${name}, once`, options, async (t) => {
      const redis = await start();
      t.onTestFinished(() => redis.stop());
      const { clock, inMemory, inRedis, save, backUp, migrate } = await setUp(t, redis.url);

      // A week ago, and today.
      for (const key of keys) await spend(inMemory, key, 20);
      clock.agoMs = 0;
      for (const key of keys) await spend(inMemory, key, 7);
      await inMemory.check({ ...withOwnLimits, cost: 11 });
      // This gives the key a saved count, whose migration must not lift its block in Redis.
      await inMemory.check([{ ...withOwnLimits, key: keys[1]! }, blockedInRedis]);
      await inMemory.block(blockedInMemory, "1h");
      await save();
      backUp();

      // Between the save and the migration, Redis already gets traffic. Memory gets it too, to stay comparable.
      await spend(inMemory, "both", 3);
      await spend(inRedis, "both", 3);
      await inRedis.block(blockedInRedis, "1h");

      const migrateAndCompare = async (...args: string[]) => {
        const { code, stderr } = await migrate(...args);
        assert.deepEqual({ code, stderr }, { code: 0, stderr: "" });
        await assertSameUsage({ inMemory, inRedis }, [
          ...keys.flatMap(inEachPolicy),
          withOwnLimits,
        ]);
        assert.equal((await inRedis.peek(blockedInMemory)).allowed, false);
        assert.equal((await inRedis.peek(blockedInRedis)).allowed, false);
      };
      await migrateAndCompare();
      // Neither a second run nor a run on the copy may add anything.
      await migrateAndCompare();
      await migrateAndCompare("--from", "copy");

      // The entries of a log keep their times. Of its 100 units in 10 days, 20 were spent a week ago and 10 today.
      // So a cost of 90 fits when the 20 expire, and one of 91 only when those of today do.
      assert.equal(
        await daysUntilAllowed(inRedis, { policy: "log", key: "both", cost: 90 }),
        10 - 7,
      );
      assert.equal(await daysUntilAllowed(inRedis, { policy: "log", key: "both", cost: 91 }), 10);
    });
  }
});

/** Starts a Redis for one test. */
async function startStore(t: TestContext) {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  return redis;
}

test("hybrid policies get their counts, and a warning about earlier blocks", {
  skip: withoutRedis,
}, async (t) => {
  const { url } = await startStore(t);
  const { clock, inMemory, inRedis, save, migrate } = await setUp(t, url, "hybrid");
  clock.agoMs = 0;
  await spend(inMemory, "ada", 7);
  // A sliding window with so small a limit is saved in another form, as a log.
  const withSmallWindow = {
    policy: "sliding",
    key: "bob",
    limits: [slidingWindow({ limit: 10, window: "7d" })],
  };
  await inMemory.check({ ...withSmallWindow, cost: 7 });
  await save();

  assert.match((await migrate()).stderr, /coordination hybrid.*`tidegate block`/);

  for (const request of [...inEachPolicy("ada"), withSmallWindow]) {
    const migrated = await inRedis.peek(request);
    const original = await inMemory.peek(request);
    assert.equal(migrated.remaining, original.remaining, JSON.stringify(request));
  }
});

test("adds only the new units after a return to the files, and ignores an older copy", {
  skip: withoutRedis,
}, async (t) => {
  const { url } = await startStore(t);
  const { clock, inMemory, inRedis, save, backUp, migrate } = await setUp(t, url);
  const migrateFilesAndCopy = async () => {
    assert.equal((await migrate()).code, 0);
    assert.equal((await migrate("--from", "copy")).code, 0);
  };

  await spend(inMemory, "ada", 20);
  await save();
  backUp();
  await migrateFilesAndCopy();

  clock.agoMs = 1_000;
  await spend(inMemory, "ada", 7);
  await save();
  await migrateFilesAndCopy();
  await spend(inRedis, "ada", 3);

  clock.agoMs = 0;
  await spend(inMemory, "ada", 30);
  await save();
  await migrateFilesAndCopy();

  // To be comparable, memory also needs the units that were spent in Redis.
  await spend(inMemory, "ada", 3);
  await assertSameUsage({ inMemory, inRedis }, inEachPolicy("ada"));
});

test("adds up two folders with equal counts", { skip: withoutRedis }, async (t) => {
  const { url } = await startStore(t);
  const { inMemory, inRedis, save, migrate } = await setUp(t, url);
  const request = { policy: "credits", key: "ada" };
  await inMemory.check({ ...request, cost: 40 });
  for (const port of [8080, 9090]) await save(port);

  await migrate();

  assert.equal((await inRedis.peek(request)).remaining, CREDITS - 2 * 40);
});

test("counts each unit once after an interruption, beside requests and a second command", {
  skip: withoutRedis,
}, async (t) => {
  const redis = await startStore(t);
  const { inMemory, inRedis, save, migrate } = await setUp(t, redis.url);
  const requests = Array.from({ length: 200 }, (_, key) => ({
    policy: "credits",
    key: `${key}`,
  }));
  for (const request of requests) await inMemory.check({ ...request, cost: 40 });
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
