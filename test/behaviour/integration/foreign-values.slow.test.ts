// Values in Redis under Tidegate's names that Tidegate did not write, or that a newer version wrote. The script ignores
// them: they are never misread, and never an error for other requests of the same tick. A real value begins with its
// rules, such as "tb,100000,1,10" (token bucket: microseconds, units, capacity) or "fw,3600000000" (fixed window:
// microseconds); "sw", "sl", "cw" and "cc" are the sliding window, log, calendar window and concurrency. A log and
// permits keep their entries in a second key, and an id has a record of its own.

import assert from "node:assert/strict";
import {
  calendarWindow,
  concurrency,
  fixedWindow,
  type Limit,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { openManualRedis, setRedisClock } from "tidegate-test-support/manual-redis";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { sized } from "tidegate-test-support/size";
import type { StoreProtocol } from "tidegate-test-support/stores";
import { afterAll, beforeAll, beforeEach, describe, test } from "vitest";
import { createPolicy, type Policy } from "../../../packages/tidegate/src/policy/policy.ts";
import { recordKey } from "../../../packages/tidegate/src/stores/redis/protocol/key.ts";
import { createManualClock } from "../../../packages/tidegate/test/support/manual-clock.ts";
import { numbersOf } from "../../../packages/tidegate/test/support/numbers-of.ts";
import { redisKey } from "../../../packages/tidegate/test/support/redis-key.ts";
import {
  bytesOf,
  doubles,
  FOREIGN,
  HOLD_BYTES,
  IN_AN_HOUR_US,
  LEDGER_HEAD_BYTES,
  malformedLedgers,
  malformedRecords,
  NOW_US,
} from "./foreign-values.ts";

// Each limit allows 10 units.
const bucket = tokenBucket({ capacity: 10, refill: "10/s" });
const fixed = fixedWindow({ limit: 10, window: "1h" });
const sliding = slidingWindow({ limit: 10, window: "1h" });

const LIMITS: readonly (readonly Limit[])[] = [
  [bucket],
  [tokenBucket({ capacity: 10, refill: "3/s" })],
  [fixed],
  [sliding],
  [calendarWindow({ limit: 10, per: "day", timeZone: "Europe/Berlin" })],
  [fixed, bucket],
  [slidingLog({ limit: 10, window: "1h" })],
  [tokenBucket({ capacity: 10, refill: "10/s", soft: true })],
];

const logKeyOf = (name: string) => `${name}:sl,3600000000`;
const show = (value: Buffer) => JSON.stringify(value.toString("latin1"));

describe("foreign values", { skip: withoutRedis }, () => {
  const clock = createManualClock(NOW_US);
  let server: RedisServer;
  let store: StoreProtocol;
  beforeAll(async () => {
    server = await startRedis();
    store = openManualRedis(server, clock, "tidegate");
  });
  afterAll(() => server.stop());
  beforeEach(resetRedis);

  async function resetRedis(): Promise<void> {
    await server.client.flushdb();
    await setRedisClock(server, NOW_US);
  }

  /** Puts a value under one key with `prepare`. A check and a take must treat that key like a new one beside it. */
  async function expectUnused(
    policy: Policy,
    what: string,
    prepare: (name: string) => Promise<unknown>,
  ): Promise<void> {
    const name = redisKey("tidegate", policy.name, "k");
    for (const call of ["check", "take"] as const) {
      await resetRedis();
      await prepare(name);
      const ask = async (key: string, cost: number) => {
        if (call === "check") return store.check({ policy, key, cost });
        return (await store.run({ kind: "take", parts: [{ policy, key, cost }] })).decision;
      };

      const [foreign, beside] = await Promise.all([ask("k", 4), ask("other", 4)]);

      const message = `${call} of ${policy.rules} over ${what}`;
      assert.deepEqual({ ...foreign, key: "other" }, beside, message);
      assert.equal(foreign!.remaining, 10 - 4, message);
      assert.equal((await ask("k", 1)).remaining, 5, `${message}: counted from then on`);
      const expiry = await server.client.pttl(name);
      assert.ok(expiry > 0, `${message}: it expires`);
    }
  }

  for (const limits of LIMITS.slice(0, sized(LIMITS.length, 3))) {
    const policy = createPolicy("api", { limits });
    const label = `${policy.rules}${numbersOf(limits[0]!).soft ? ", soft" : ""}`;

    test(`are ignored by the limits of ${label}`, async () => {
      for (const value of FOREIGN) {
        await expectUnused(policy, show(value), (name) => {
          return server.client.set(name, value);
        });
      }
    });

    test(`of another type are ignored: ${label}`, async () => {
      await expectUnused(policy, "a list", (name) => server.client.rpush(name, "x"));
      await expectUnused(policy, "a hash", (name) => server.client.hset(name, "x", "1"));
      await expectUnused(policy, "a sorted set", (name) => server.client.zadd(name, 1, "1:x"));
      await expectUnused(policy, "a string beside", (name) =>
        server.client.set(logKeyOf(name), "x"),
      );
      await expectUnused(policy, "a set beside", (name) => server.client.sadd(logKeyOf(name), "x"));
      await expectUnused(policy, "a log beside", (name) => {
        return server.client.rpush(logKeyOf(name), doubles(NOW_US, 5));
      });
    });
  }

  test("random bytes and truncated values are ignored", async () => {
    const policies = LIMITS.map((limits) => createPolicy("api", { limits }));
    const whole = bytesOf("fw,3600000000;tb,100000,1,10|", NOW_US, 5, IN_AN_HOUR_US, 5);
    const bytes = fc.oneof(
      fc.uint8Array({ maxLength: 60 }).map((list) => Buffer.from(list)),
      fc
        .tuple(fc.stringMatching(/^[a-z,;0-9]{1,20}\|$/), fc.uint8Array({ maxLength: 32 }))
        .map(([head, list]) => {
          return Buffer.concat([Buffer.from(head), list]);
        }),
      fc.nat(whole.length - 1).map((length) => whole.subarray(0, length)),
    );
    await fc.assert(
      fc.property(bytes, fc.constantFrom(...policies), async (value, policy) => {
        await expectUnused(policy, show(value), (name) => {
          return server.client.set(name, value);
        });
      }),
      { numRuns: sized(300) },
    );
  });

  test("foreign values in place of permits count as none", async () => {
    const policy = createPolicy("job", { limits: [concurrency({ limit: 2, ttl: "1m" })] });
    const name = redisKey("tidegate", "job", "k");
    const acquire = (permit: string) => {
      return store.run({ kind: "take", parts: [{ policy, key: "k", cost: 1 }], permit });
    };
    for (const value of [
      ...FOREIGN,
      bytesOf("cc|", Number.NaN, IN_AN_HOUR_US, IN_AN_HOUR_US, 5),
      bytesOf("cc|", 2, IN_AN_HOUR_US),
    ]) {
      await resetRedis();
      await server.client.set(name, value);
      // Two permits, as "UNITS:ID", which would use up the limit if they counted.
      await server.client.zadd(`${name}:cc`, IN_AN_HOUR_US, "1:a", IN_AN_HOUR_US, "1:b");

      assert.equal((await acquire("p")).decision.remaining, 1, value.toString("latin1"));
      assert.deepEqual(await server.client.zrange(`${name}:cc`, "0", "-1"), ["1:p"]);
    }
  });

  test("foreign, truncated or newer records are ignored", async () => {
    const policy = createPolicy("api", { limits: [bucket] });
    const name = recordKey(redisKey("tidegate", "api", "k"), "r");
    const part = { policy, key: "k", cost: 3 };
    const record = { id: "r", ttlUs: 60_000_000 };
    const reserve = () => store.run({ kind: "take", parts: [part], record, receiptUs: 60_000_000 });
    await reserve();
    const written = (await server.client.getBuffer(name))!;

    for (const value of malformedRecords(written)) {
      const message = show(value);
      await resetRedis();
      await server.client.set(name, value);

      const { decision, done } = await reserve();
      assert.equal(done, true, message);
      assert.equal(decision.remaining, 10 - 3, message);

      const settled = await store.run({ kind: "settle", parts: [{ ...part, used: 1 }], id: "r" });
      assert.equal(settled.done, true, message);
      assert.equal(settled.decision.remaining, 10 - 1, message);
    }

    await resetRedis();
    await server.client.rpush(name, "x");
    assert.equal((await reserve()).done, true, "other types too");
  });

  test("a malformed ledger is ignored, and the units in use count", async () => {
    const limitLists = [[bucket], [fixed], [sliding], [fixed, bucket]];
    for (const policy of limitLists.map((limits) => createPolicy("api", { limits }))) {
      const name = redisKey("tidegate", "api", "k");
      const reserve = async (id: string, cost: number) => {
        const record = { id, ttlUs: 4_000_000, holds: true };
        const parts = [{ policy, key: "k", cost }];
        return (await store.run({ kind: "take", parts, record, receiptUs: record.ttlUs })).done;
      };

      // Two units in use, and then a real ledger behind that state.
      await resetRedis();
      await store.check({ policy, key: "k", cost: 2 });
      const value = (await server.client.getBuffer(name))!;
      const state = value.subarray(0, `${policy.rules}|`.length + 8 * policy.width);
      // The spans of a sliding window follow the ledger.
      const spans = value.subarray(state.length);
      await reserve("a", 5);
      const ledgerEnd = state.length + LEDGER_HEAD_BYTES + HOLD_BYTES;
      const reserved = (await server.client.getBuffer(name))!;
      const written = reserved.subarray(state.length, ledgerEnd);
      assert.equal(written.readDoubleLE(16), 1, "the ledger has one entry");

      for (const malformed of malformedLedgers(written)) {
        await resetRedis();
        await server.client.set(name, Buffer.concat([state, malformed, spans]), "PX", 3_600_000);
        const message = `${policy.rules} ${show(malformed)}`;

        assert.equal(await reserve("c", 5), true, message);
        assert.equal(await reserve("d", 1), true, message);
        const part = { policy, key: "k", cost: 1 };
        await store.run({ kind: "give", part, takenAt: Number.POSITIVE_INFINITY });
        assert.equal(
          (await store.peek({ policy, key: "k", cost: 0 })).remaining,
          10 - 2 - 5 - 1 + 1,
          message,
        );
        assert.ok((await server.client.pttl(name)) > 0);
      }
    }
  });

  test("if Redis evicts an entry list, its units return when they expire", async () => {
    const policy = createPolicy("api", { limits: [slidingLog({ limit: 10, window: "1h" })] });
    const name = redisKey("tidegate", "api", "k");
    await store.check({ policy, key: "k", cost: 4 });
    await server.client.del(logKeyOf(name));

    const sameInstant = await store.check({ policy, key: "k", cost: 3 });
    assert.equal(sameInstant.remaining, 10 - 4 - 3);
    assert.equal((await store.check({ policy, key: "k", cost: 4 })).allowed, false);
    await store.run({
      kind: "give",
      part: { policy, key: "k", cost: 1 },
      takenAt: Number.POSITIVE_INFINITY,
    });
    await server.client.del(logKeyOf(name));

    await setRedisClock(server, IN_AN_HOUR_US);
    const wholeLimit = await store.check({ policy, key: "k", cost: 10 });
    assert.equal(wholeLimit.remaining, 0, "all ten units can be taken again");
  });

  test("a newer version's decision under an id holds, but its numbers are ignored", async () => {
    const policy = createPolicy("api", { limits: [bucket] });
    const name = redisKey("tidegate", "api", "k");
    const part = { policy, key: "k", cost: 3 };
    const record = { id: "r", ttlUs: 60_000_000 };
    await store.run({ kind: "take", parts: [part], record });
    const written = (await server.client.getBuffer(recordKey(name, "r")))!;

    for (const value of [Buffer.concat([written, doubles(7)]), written.subarray(0, -8)]) {
      await server.client.set(recordKey(name, "r"), value);
      const { done, decision } = await store.run({ kind: "take", parts: [part], record });

      assert.equal(done, true);
      assert.equal(decision.allowed, true);
      assert.equal(decision.remaining, 7);

      await store.run({ kind: "settle", parts: [{ ...part, used: 1 }], id: "r" });
      const afterSettling = await store.peek({ policy, key: "k", cost: 0 });
      assert.equal(afterSettling.remaining, 7, "nothing is given back");

      // Restore the count for the next value.
      await server.client.del(name);
      await store.check({ policy, key: "k", cost: 3 });
    }
  });
});
