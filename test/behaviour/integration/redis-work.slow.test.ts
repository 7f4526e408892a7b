// What the Redis store does for calls other than plain checks: reservations, permits, refunds and sliding logs. These
// need more Redis keys: ":sl" is a log, ":cc" has the permits, and ":id:" is a record, the stored answer to a request
// with an id. The tests look into a real Redis for the calls, the keys and their expiries. The first suite shares a
// limiter without a failure policy, and the second sets the clocks by hand. A "trap" is an entry in the list of
// test/README.md.

import assert from "node:assert/strict";
import {
  calendarWindow,
  concurrency,
  createLimiter,
  fixedWindow,
  type Limiter,
  leakyBucket,
  slidingLog,
  tokenBucket,
} from "tidegate";
import { type InternalTelemetry, wrapStore } from "tidegate/internal";
import { redisStore } from "tidegate/redis";
import { ignorePauses } from "tidegate-test-support/ignore-pauses";
import { openManualRedis, setRedisClock } from "tidegate-test-support/manual-redis";
import { patient, patiently } from "tidegate-test-support/patient-policies";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { protocolOf } from "tidegate-test-support/stores";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { afterAll, beforeAll, beforeEach, describe, test } from "vitest";
import { createPolicy } from "../../../packages/tidegate/src/policy/policy.ts";
import { bareStore } from "../../../packages/tidegate/test/support/bare-store.ts";
import { createManualClock } from "../../../packages/tidegate/test/support/manual-clock.ts";
import { redisKey } from "../../../packages/tidegate/test/support/redis-key.ts";

const policies = {
  bucket: { limits: [tokenBucket({ capacity: 100, refill: "1/s" })] },
  log: { limits: [slidingLog({ limit: 20, window: "1h" })] },
  mixed: {
    limits: [
      fixedWindow({ limit: 50, window: "1h", soft: true }),
      slidingLog({ limit: 40, window: "10m" }),
      calendarWindow({ limit: 100, per: "day", timeZone: "Asia/Kolkata" }),
    ],
  },
  crowd: { limits: [concurrency({ limit: 1_000, ttl: "1m" })] },
  job: {
    limits: [concurrency({ limit: 3, ttl: "1m" }), slidingLog({ limit: 99, window: "1h" })],
  },
};

const HOUR_US = 3_600_000_000;
/** A day, and the two seconds by which a key may outlive its state. */
const MAX_TTL_MS = 86_402_000;

/** The list of nodes, and the keys with which the store tests its connection. */
const HOUSEKEEPING_NAME = /^tidegate:(nodes|\{ping\}(:.+)?)$/s;
/** The key of a policy, or its log, its permits or one of its records. */
const POLICY_KEY_NAME = /^tidegate:v3:\{(bucket|log|mixed|job):[^}]+\}(:sl,\d+|:cc|:id:.+)?$/s;
/** The Redis key of a log ends with its window in microseconds. */
const HOURLY_LOG = ":sl,3600000000";

beforeAll(extendTimeouts);
beforeAll(ignorePauses);

describe("reservations, permits and logs in Redis", { skip: withoutRedis }, () => {
  let server: RedisServer;
  let limiter: Limiter;
  /** Each call of the store to Redis, such as "evalsha ok". */
  const operations: string[] = [];
  beforeAll(async () => {
    server = await startRedis();
    limiter = createLimiter({
      store: wrapStore(bareStore(protocolOf(redisStore({ url: server.url })))),
      policies: patient(policies),
      telemetry: {
        storeCalled: (operation, status) => operations.push(`${operation} ${status}`),
      } as InternalTelemetry,
    });
    // Connects, and loads the script.
    await Promise.all(["log", "bucket"].map((policy) => limiter.check({ policy, key: "warm" })));
  });
  afterAll(async () => {
    await limiter.close();
    await server.stop();
  });
  beforeEach(async () => {
    await server.client.flushdb();
    operations.length = 0;
  });

  describe("calls", () => {
    test("the commands of one tick are one script call", async () => {
      // After a tick with a single command, the next command would be sent on its own.
      await Promise.all(["x", "y", "z"].map((key) => limiter.peek({ policy: "log", key })));
      operations.length = 0;

      const asks = Array.from({ length: 20 }, (_, index) =>
        limiter.check({ policy: "log", key: `k${index}` }),
      );
      asks.push(
        limiter.check({ policy: "log", key: "k3" }),
        limiter.reserve({ policy: "bucket", key: "a" }),
      );
      await Promise.all([
        ...asks,
        limiter.reserve({ policy: "job", key: "j" }),
        limiter.peek({ policy: "mixed", key: "m" }),
      ]);
      assert.deepEqual(operations, ["evalsha ok"]);

      await Promise.all([
        limiter.check({ policy: "bucket", key: "b" }),
        limiter.check({ policy: "bucket", key: "c" }),
        limiter.check({ policy: "log", key: "b" }),
      ]);
      assert.equal(operations.length, 2);

      const listOf64 = Array.from({ length: 64 }, (_, index) => ({
        policy: "bucket",
        key: `e${index}`,
      }));
      await Promise.all([
        limiter.check(listOf64),
        limiter.check(listOf64),
        limiter.check(listOf64),
      ]);
      assert.equal(
        operations.length,
        4,
        "a call has 128 keys at most, so three lists need two more",
      );
    });

    test("checks, reservations and refunds of one key run in call order", async () => {
      const request = { policy: "bucket", key: "k" };
      const calls = [
        { answer: limiter.check({ ...request, cost: 60 }), remaining: 40 },
        { answer: limiter.reserve({ ...request, cost: 30 }, { id: "r" }), remaining: 10 },
        { answer: limiter.check({ ...request, cost: 10 }), remaining: 0 },
        { answer: limiter.settle({ ...request, id: "r" }, 0), remaining: 30 },
        { answer: limiter.check({ ...request, cost: 30 }), remaining: 0 },
        { answer: limiter.refund({ ...request, cost: 5 }), remaining: 5 },
        { answer: limiter.check({ ...request, cost: 5 }), remaining: 0 },
      ];

      for (const [index, { answer, remaining }] of calls.entries()) {
        const actual = await answer;
        assert.equal(actual.allowed, true, `call ${index}`);
        assert.equal(actual.remaining, remaining, `call ${index}`);
      }
    });

    test("a reservation that another store denies returns its slot in a leaky bucket", async () => {
      const limits = [leakyBucket({ rate: "1/h", queue: 0 })];
      const paced = { policy: "bucket", key: "k", limits };
      const localRequest = { policy: "own", key: "k" };
      limiter.setPolicy("own", { coordination: "local", limits });
      await limiter.check(localRequest);

      assert.equal((await limiter.reserve([paced, localRequest])).allowed, false);
      assert.equal((await limiter.check(paced)).allowed, true);
    });
  });

  describe("reads of a key with many entries", () => {
    test("settling a reservation searches the log, and does not read all its entries", async () => {
      const limits = [
        slidingLog({ limit: 999, window: "1h" }),
        concurrency({ limit: 999, ttl: "1h" }),
      ];
      limiter.setPolicy("full", patiently({ limits }));
      const reserve = () => limiter.reserve({ policy: "full", key: "k", cost: 2 });
      const oldest = await reserve();
      const laterCount = 100;
      for (let count = 0; count < laterCount; count += 1) await reserve();
      await server.client.config("RESETSTAT");

      assert.equal(await limiter.extend(oldest), true);
      assert.equal((await limiter.settle(oldest, 1)).remaining, 999 - laterCount * 2 - 1);

      const stats = await server.client.info("commandstats");
      // LINDEX reads one entry of the log, and ZRANGEBYSCORE looks up permits by their end.
      const entriesRead = Number(/cmdstat_lindex:calls=(\d+)/.exec(stats)![1]);
      assert.ok(entriesRead < laterCount / 5, stats);
      assert.match(stats, /cmdstat_zrangebyscore/);
    });

    test("a new permit, and the extension of an unknown id, look up none of the held permits", async () => {
      const largePermit = await limiter.reserve({ policy: "crowd", key: "k", cost: 7 });
      await Promise.all(
        Array.from({ length: 300 }, () => limiter.reserve({ policy: "crowd", key: "k" })),
      );
      await server.client.config("RESETSTAT");

      const permit = await limiter.reserve({ policy: "crowd", key: "k" });
      await limiter.extend({ policy: "crowd", key: "k", id: "none" });
      const stats = await server.client.info("commandstats");
      assert.doesNotMatch(stats, /cmdstat_z(rev)?range(byscore)?:/);

      for (const held of [permit, largePermit]) {
        assert.equal(await limiter.extend(held), true);
        assert.equal((await limiter.settle(held)).settled, true);
      }
      assert.equal((await limiter.peek({ policy: "crowd", key: "k" })).remaining, 1_000 - 300);
    });
  });

  describe("faults", () => {
    test("trap 13: a lost script is sent again, and nothing runs twice", async () => {
      for (const call of [
        () => limiter.check({ policy: "log", key: "k" }),
        () => limiter.reserve({ policy: "bucket", key: "k" }),
        () => limiter.reserve({ policy: "job", key: "k" }),
      ]) {
        await server.client.script("FLUSH");
        operations.length = 0;
        await call();
        assert.deepEqual(operations, ["evalsha error", "eval ok"]);
      }

      assert.equal((await limiter.peek({ policy: "log", key: "k" })).remaining, 19);
      assert.equal((await limiter.peek({ policy: "bucket", key: "k" })).remaining, 99);
      assert.equal((await limiter.peek({ policy: "job", key: "k" })).remaining, 2);
    });

    test("trap 13: a full Redis rejects all writing calls, stores nothing for them, and recovers", async () => {
      await limiter.check({ policy: "log", key: "known" });
      await server.client.config("SET", "maxmemory", "1");
      const names = await server.client.keys("tidegate:v3:*");

      try {
        for (const key of ["known", "new"]) {
          const full = { code: "STORE_UNAVAILABLE", message: /^Redis gave no answer: OOM / };
          await assert.rejects(limiter.check({ policy: "log", key }), full);
          await assert.rejects(limiter.check({ policy: "mixed", key }), full);
          await assert.rejects(limiter.reserve({ policy: "job", key }), full);
          await assert.rejects(limiter.reserve({ policy: "bucket", key }), full);
          await assert.rejects(limiter.check({ policy: "log", key }, { id: "1" }), full);
        }
        assert.equal((await limiter.peek({ policy: "log", key: "known" })).remaining, 19);
        assert.deepEqual((await server.client.keys("tidegate:v3:*")).sort(), names.sort());
        await limiter.reset({ policy: "log", key: "known" });
      } finally {
        await server.client.config("SET", "maxmemory", "0");
      }

      assert.equal((await limiter.check({ policy: "log", key: "known" })).remaining, 19);
      assert.equal((await limiter.check({ policy: "log", key: "new" }, { id: "1" })).remaining, 19);
    });
  });

  describe("stored keys and their expiry", () => {
    test("trap 12: every written key expires", async (context) => {
      const hybrid = createLimiter({
        store: redisStore({ url: server.url }),
        coordination: "hybrid",
        policies: patient({ bucket: policies.bucket }),
      });
      context.onTestFinished(() => hybrid.close());

      await writeEveryKindOfKey(limiter, hybrid);

      const names = await server.client.keys("*");
      assert.ok(names.length > 20, names.join("\n"));
      for (const name of names) {
        assert.ok(HOUSEKEEPING_NAME.test(name) || POLICY_KEY_NAME.test(name), name);
        const ttlMs = await server.client.pttl(name);
        // -1 is no expiry, and -2 a key that has expired since.
        assert.ok(ttlMs !== -1 && ttlMs <= MAX_TTL_MS, `${name} expires in ${ttlMs} ms`);
      }

      for (const kind of [":sl,", ":cc", ":id:"]) {
        assert.ok(
          names.some((name) => name.includes(`}${kind}`)),
          `no key of the kind ${kind} was written`,
        );
      }
    });

    test("decisions that take nothing write nothing", async () => {
      await limiter.peek({ policy: "log", key: "k" });
      await limiter.check({ policy: "mixed", key: "k", cost: 0 });
      await limiter.check({ policy: "log", key: "k", cost: 21 });
      await limiter.refund({ policy: "mixed", key: "k", cost: 3 });
      await limiter.settle({ policy: "bucket", key: "k", id: "none" }, 3);
      await limiter.settle({ policy: "job", key: "k", id: "none" });
      await limiter.extend({ policy: "job", key: "k", id: "none" });
      await limiter.check([
        { policy: "log", key: "k" },
        { policy: "bucket", key: "k", cost: 101 },
      ]);

      assert.deepEqual(await server.client.keys("*"), []);
    });

    test("trap 8: denied requests with ids leave their records for ten seconds at most", async () => {
      const request = { policy: "log", key: "k" };
      await limiter.check({ ...request, cost: 20 });

      const costs = Array.from({ length: 200 }, (_, index) => 1 + (index % 21));
      const denials = await Promise.all(
        costs.map((cost, index) =>
          limiter.reserve({ ...request, cost }, { id: `r${index}`, ttl: "1d" }),
        ),
      );

      assert.ok(denials.every(({ allowed }) => !allowed));
      const names = await server.client.keys("*:id:*");
      const expiries = await Promise.all(names.map((name) => server.client.pttl(name)));
      assert.ok(Math.max(...expiries) <= 11_000, `${Math.max(...expiries)} ms`);
    });

    test("a key is deleted with its last permit", async () => {
      const request = { policy: "crowd", key: "k" };
      const [first, last] = await Promise.all([limiter.reserve(request), limiter.reserve(request)]);

      await limiter.settle(first);
      // The key, and its set of permits.
      assert.equal(await server.client.dbsize(), 2);
      await limiter.settle(last);
      assert.equal(await server.client.dbsize(), 0);
    });

    test("a reservation that is settled twice in one call counts once, and its record expires", async () => {
      const held = await limiter.reserve({ policy: "log", key: "k", cost: 2 }, { ttl: "1m" });

      const [, again] = await Promise.all([limiter.settle(held, 5), limiter.settle(held, 5)]);
      assert.equal(again.remaining, 20 - 5);
      const [record] = await server.client.keys("*:id:*");
      assert.ok((await server.client.pttl(record!)) > 0);
    });

    test("a log never has more entries than its limit has units, also in debt", async () => {
      const name = redisKey("tidegate", "log", "k");
      for (let index = 0; index < 30; index += 1) await limiter.check({ policy: "log", key: "k" });
      assert.equal(await server.client.llen(`${name}${HOURLY_LOG}`), 20);

      // Make room for three reservations of one unit, and settle each for nine.
      await limiter.refund({ policy: "log", key: "k", cost: 3 });
      for (let index = 0; index < 3; index += 1) {
        const reservation = await limiter.reserve({ policy: "log", key: "k" });
        await limiter.settle(reservation, 9);
      }
      assert.equal((await limiter.peek({ policy: "log", key: "k" })).remaining, 0);
      assert.ok((await server.client.llen(`${name}${HOURLY_LOG}`)) <= 20);
    });
  });
});

describe("a node and a Redis on manual clocks", { skip: withoutRedis }, () => {
  const clock = createManualClock();
  let server: RedisServer;
  beforeAll(async () => {
    server = await startRedis();
  });
  afterAll(() => server.stop());

  test("a log that is emptied and refilled with the same value still expires", async () => {
    const store = openManualRedis(server, clock, "tidegate");
    const policy = createPolicy("log", { limits: [slidingLog({ limit: 9, window: "1h" })] });
    const part = { policy, key: "k", cost: 4 };
    await setRedisClock(server, clock.now());
    await store.check({ policy, key: "k", cost: 4 });

    // The clock stands still, so the new entry equals the one that the refund removes.
    await Promise.all([
      store.run({ kind: "give", part, takenAt: Number.POSITIVE_INFINITY }),
      store.check({ policy, key: "k", cost: 4 }),
    ]);

    const name = `${redisKey("tidegate", "log", "k")}${HOURLY_LOG}`;
    assert.equal(await server.client.llen(name), 1);
    assert.ok((await server.client.pttl(name)) > 0);
  });

  test("a calendar window is right near its end, for any difference between the clocks", async () => {
    const midnightUs = Date.UTC(2026, 4, 2) * 1_000;
    const bucket = createPolicy("bucket", policies.bucket);
    const daily = createPolicy("daily", { limits: [calendarWindow({ limit: 5, per: "day" })] });
    // Whole hours around midnight, and the millisecond before each.
    const offsets = [-3, -2, -1, 0, 1, 2].flatMap((hours) => [
      hours * HOUR_US - 1_000,
      hours * HOUR_US,
    ]);

    for (const nodeUs of offsets) {
      for (const redisUs of offsets) {
        clock.setUs(midnightUs + nodeUs);
        await setRedisClock(server, midnightUs + redisUs);
        const store = openManualRedis(server, clock, `${nodeUs}:${redisUs}`);
        // The node sends the day's boundaries by its own clock. If Redis is in another day, the node repeats the call,
        // and the bucket that shares the call must not be charged twice.
        const [ofBucket, ofDaily] = await Promise.all(
          [bucket, daily].map((policy) => store.check({ policy, key: "k", cost: 1 })),
        );

        const untilMidnightUs = redisUs < 0 ? -redisUs : 24 * HOUR_US - redisUs;
        assert.equal(ofBucket!.remaining, 99);
        assert.equal(ofDaily!.resetAfterMs, untilMidnightUs / 1_000);
      }
    }
  });

  test("trap 18: calendar windows follow the clock of Redis, not of the node", async () => {
    const redisUs = Date.UTC(2026, 2, 29, 12) * 1_000;
    const nodeUs = Date.UTC(2024, 0, 31, 23, 59) * 1_000;
    clock.setUs(nodeUs);
    await setRedisClock(server, redisUs);
    const store = openManualRedis(server, clock, "clocks");
    const limits = [calendarWindow({ limit: 5, per: "day", timeZone: "Europe/Berlin" })];
    const plain = createPolicy("plain", { limits });
    const logged = createPolicy("logged", {
      limits: [...limits, slidingLog({ limit: 9, window: "1h" })],
    });

    for (const policy of [plain, logged]) {
      const decision = await store.check({ policy, key: "k", cost: 2 });
      assert.partialDeepStrictEqual(decision, { allowed: true, remaining: 3 });
      // The day has 23 hours in Berlin, since clocks go forward: it is 14:00 there, ten hours before midnight.
      assert.equal(decision.resetAfterMs, (10 * HOUR_US) / 1_000);

      await setRedisClock(server, redisUs + 10 * HOUR_US - 1);
      assert.equal((await store.check({ policy, key: "k", cost: 4 })).allowed, false);
      await setRedisClock(server, redisUs + 10 * HOUR_US);
      assert.equal((await store.check({ policy, key: "k", cost: 4 })).allowed, true);
      await setRedisClock(server, redisUs);
    }
  });
});

/** Makes each kind of call on plain and awkward keys. Some permits stay held, and one round resets a key. */
async function writeEveryKindOfKey(limiter: Limiter, hybrid: Limiter): Promise<void> {
  for (let round = 0; round < 6; round += 1) {
    for (const key of ["a", "b}%", "\0\n"]) {
      const held = await limiter.reserve({ policy: "job", key });
      const reserved = await limiter.reserve({ policy: "bucket", key, cost: 5 }, { ttl: "1d" });
      const logged = await limiter.reserve({ policy: "mixed", key, cost: 2 }, { ttl: "10s" });
      await limiter.check({ policy: "log", key }, { id: `id${round}` });
      await limiter.check(
        [
          { policy: "log", key },
          { policy: "mixed", key: "m" },
        ],
        { id: `every${round}` },
      );
      await limiter.extend(held);
      if (round % 2 === 0) await limiter.settle(held);
      await limiter.settle(reserved, round);
      await limiter.settle(logged, 3 * round);
      await limiter.refund({ policy: "log", key, cost: round });
      if (round === 3) await limiter.reset({ policy: "mixed", key });
      await hybrid.check({ policy: "bucket", key });
    }
  }
}
