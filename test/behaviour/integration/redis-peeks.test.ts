// A peek is a call that only reads. In a real Redis it must write nothing, even if it finds other limits, expired
// entries or a clock that went back. The second test is about expiry: a key must outlive its block, and the counts of
// limits that its policy no longer has.

import assert from "node:assert/strict";
import { concurrency, slidingLog, tokenBucket } from "tidegate";
import { redisStore } from "tidegate/redis";
import { openManualRedis, setRedisClock } from "tidegate-test-support/manual-redis";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { protocolOf, type StoreProtocol } from "tidegate-test-support/stores";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { afterAll, beforeAll, describe, test } from "vitest";
import { createServerClock } from "../../../packages/tidegate/test/support/manual-clock.ts";
import { ALGORITHMS } from "../traps/worlds.ts";
import { partOf, policyOf } from "./every-store.ts";

const HOUR_MS = 3_600_000;
const jobs = concurrency({ limit: 5, ttl: "1m" });
/** One policy for each algorithm. All are called "api", so each finds the key "k" as another has left it. */
const POLICIES = [
  ...ALGORITHMS.map(({ limitOf }) => limitOf(5)),
  jobs,
  { ...jobs, name: "jobs" },
].map((limit) => policyOf([limit]));

beforeAll(extendTimeouts);

describe("peeks in Redis", { skip: withoutRedis }, () => {
  let server: RedisServer;
  beforeAll(async () => {
    server = await startRedis();
  });
  afterAll(() => server.stop());

  /** Returns the number of changes that Redis has made to its data. */
  const countWrites = async () => {
    return /rdb_changes_since_last_save:(\d+)/.exec(await server.client.info("persistence"))![1];
  };

  /** Sends every kind of call that has nothing to change, under each policy: in a batch, and then alone. */
  async function peekUnderEachPolicy(store: StoreProtocol): Promise<void> {
    for (const policy of POLICIES) {
      await Promise.all([
        store.peek({ policy, key: "k", cost: 3 }),
        store.check({ policy, key: "k", cost: 0 }),
        store.run({ kind: "settle", parts: [{ ...partOf(policy, 1), used: 1 }], id: "unknown" }),
        store.run({ kind: "extend", parts: [partOf(policy, 1)], id: "unknown" }),
      ]);
      await store.check({ policy, key: "k", cost: 0 });
    }
  }

  test("no peek writes, under any limits and at any time", async () => {
    const clock = createServerClock();
    const store = openManualRedis(server, clock, "peeks");
    const passMs = (ms: number) => {
      clock.advanceMs(ms);
      return setRedisClock(server, clock.now());
    };

    for (const policy of POLICIES) {
      await server.client.flushdb();
      for (const permit of ["a", "b"]) {
        await passMs(40_000);
        await store.run({ kind: "take", parts: [partOf(policy, 2)], permit });
      }

      // The takes are 40 s apart and count for about a minute: none has expired, one, both, and the clock goes back.
      for (const ms of [0, 30_000, HOUR_MS, -50 * HOUR_MS]) {
        await passMs(ms);
        const writes = await countWrites();
        await peekUnderEachPolicy(store);
        assert.equal(await countWrites(), writes, `${policy.rules} after ${ms} ms`);
      }
    }
  });

  test("a key and its log live as long as an absent limit, and as a block", async (context) => {
    const store = protocolOf(redisStore({ url: server.url, prefix: "life" }));
    store.attach(undefined);
    context.onTestFinished(() => store.detach(undefined));
    await store.ping();
    const fastBucket = policyOf([tokenBucket({ capacity: 100, refill: "100/s" })]);
    /** Returns the time to live of the Redis key with this suffix, in whole hours. */
    const hoursToLive = async (suffix: string) => {
      return Math.round((await server.client.pttl(`life:v3:{api:k}${suffix}`)) / HOUR_MS);
    };

    const fiveHourLog = policyOf([slidingLog({ limit: 3, window: "5h" })]);
    await store.check({ policy: fiveHourLog, key: "k", cost: 1 });

    // The bucket replaces the log, and alone would keep the key only for seconds.
    for (let time = 0; time < 2; time += 1)
      await store.check({ policy: fastBucket, key: "k", cost: 1 });
    assert.equal(await hoursToLive(""), 5, "the key");
    // The name of a log ends with its window in microseconds.
    assert.equal(await hoursToLive(`:sl,${5 * HOUR_MS * 1_000}`), 5, "its log");

    await store.run({ kind: "block", part: partOf(fastBucket), forUs: 9 * HOUR_MS * 1_000 });
    assert.equal(await hoursToLive(""), 9);
  });
});
