// The Redis store with clients other than ioredis: a bare function `send`, node-redis, and imitations of odd clients in
// front of a real Redis. test/outside/runtimes has the real ones. The store calls its Lua script by hash, and sends the
// text if Redis answers NOSCRIPT; SCRIPT FLUSH makes Redis forget it. Each test has its own key with 3 units, and a
// failed call is denied ("fail-closed").
// Needs its own process: it replaces the timers, which a limiter of an earlier file may still use.

import assert from "node:assert/strict";
import { createClient, createClientPool } from "redis";
import { calendarWindow, createLimiter, type LimiterOptions, tokenBucket } from "tidegate";
import { type RedisSend, type RedisStoreOptions, redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { patiently } from "tidegate-test-support/patient-policies";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { afterAll, beforeAll, describe, type TestContext, test, vi } from "vitest";
import { systemTimer } from "../../../packages/tidegate/src/runtime/system.ts";
import { ScriptBatch } from "../../../packages/tidegate/src/stores/redis/protocol/batch.ts";
import { slotOf } from "../../../packages/tidegate/src/stores/redis/protocol/cluster-slot.ts";
import { SCRIPT } from "../../../packages/tidegate/src/stores/redis/script.ts";
import { settled } from "../../../packages/tidegate/test/support/manual-timer.ts";

const api = patiently({ limits: [tokenBucket({ capacity: 3, refill: "1/d" })] });

const HOUR_MS = 3_600_000;

/** The arguments of a script call are the script, the number of keys, and then the keys. */
const firstKeyOf = (args: readonly string[]) => args[2]!;

/** A real timer that lists in `timers` each timeout that was set and not cancelled. */
function createWatchedTimer() {
  const timers = new Set<unknown>();
  const timer: typeof systemTimer = {
    after(delayMs, work) {
      const cancel = systemTimer.after(delayMs, work);
      timers.add(cancel);
      return () => {
        if (timers.delete(cancel)) cancel();
      };
    },
  };
  return { timer, timers };
}

beforeAll(extendTimeouts);

describe("any client", { skip: withoutRedis }, () => {
  let redis: RedisServer;
  beforeAll(async () => {
    redis = await startRedis();
  });
  afterAll(() => redis.stop());
  const send: RedisSend = (command, args) => redis.client.call(command, args);

  function open(t: TestContext, options: RedisStoreOptions, more?: Partial<LimiterOptions>) {
    const warnings: string[] = [];
    const limiter = createLimiter({
      store: redisStore(options),
      policies: { api },
      telemetry: { onWarning: ({ message }) => void warnings.push(message) },
      ...more,
    });
    t.onTestFinished(() => limiter.close());
    const request = { policy: "api", key: t.task.name };
    return { limiter, warnings, request, check: () => limiter.check(request) };
  }

  test("a bug of the store reaches the caller, and is not reported as an outage", async (t) => {
    const { limiter, check, warnings } = open(t, { send });
    const bug = new TypeError("a function is missing");

    // A bug is planted in the code that encodes a call, and then in the code that reads its reply.
    for (const method of ["write", "resolve"] as const) {
      const spy = vi.spyOn(ScriptBatch.prototype, method).mockImplementation(() => {
        throw bug;
      });
      await assert.rejects(check(), bug);
      spy.mockRestore();
    }
    assert.equal((await check()).source, "store");
    await limiter.close();
    assert.doesNotMatch(warnings.join(), /missing/);
  });

  test("a TypeError of the client is an outage", async (t) => {
    const client = {
      evalSha: () => assert.fail("this method only marks a client of node-redis"),
      sendCommand: () => Promise.reject(new TypeError("a function is missing")),
      isReady: true,
    };
    assert.equal((await open(t, { client }).check()).source, "fail-closed");
  });

  /** Sends a command like a client that rewords its errors, and returns them as replies. */
  const sendAndReword = (
    command: string,
    args: Parameters<RedisSend>[1],
    reword: (message: string) => string,
  ) => send(command, args).catch(({ message }) => new Error(reword(message)));

  const withBigInts = (reply: unknown): unknown => {
    if (Array.isArray(reply)) return reply.map(withBigInts);
    return typeof reply === "number" ? BigInt(reply) : reply;
  };

  test("send may return bytes and big integers", async (t) => {
    const { limiter, request, check } = open(t, {
      send: async (command, args) => withBigInts(await redis.client.callBuffer(command, args)),
    });
    assert.partialDeepStrictEqual(await check(), { source: "store", remaining: 2 });
    await limiter.block(request, "1h");
    assert.equal((await check()).limitName, "blocked");
  });

  for (const renamed of [
    "An error was signalled by the server: - NoScriptError:",
    "redis: -NOSCRIPT",
  ]) {
    test(`a lost script is sent again if send renames the error to "${renamed}"`, async (t) => {
      const { check } = open(t, {
        send: (command, args) =>
          sendAndReword(command, args, (message) => message.replace("NOSCRIPT", renamed)),
      });

      await check();
      await redis.client.script("FLUSH");

      assert.partialDeepStrictEqual(await check(), { source: "store", remaining: 1 });
    });
  }

  test("each shard behind send gets the script's text once: at the start, and after it lost it", async (t) => {
    const shards = await Promise.all([startRedis(), startRedis(), startRedis()]);
    t.onTestFinished(async () => {
      await Promise.all(shards.map((shard) => shard.stop()));
    });
    let shardsSentText: number[] = [];
    const { limiter } = open(t, {
      send(command, args) {
        const shard = slotOf(firstKeyOf(args)) % shards.length;
        if (args[0] === SCRIPT.text) shardsSentText.push(shard);
        return shards[shard]!.client.call(command, args);
      },
    });
    const requests = Array.from({ length: 60 }, (_, key) => ({ policy: "api", key: `${key}` }));
    const checkEach = async (remaining: number) => {
      for (const decision of await limiter.checkEach(requests))
        assert.partialDeepStrictEqual(decision, { source: "store", remaining });
    };

    await limiter.check({ policy: "api", key: "first" });
    assert.deepEqual(shardsSentText.toSorted(), [0, 1, 2], "before the first timeout begins");
    await checkEach(2);
    assert.equal(shardsSentText.length, 3);

    shardsSentText = [];
    await Promise.all(shards.map(({ client }) => client.script("FLUSH")));
    await checkEach(1);
    assert.deepEqual(shardsSentText.toSorted(), [0, 1, 2]);
  });

  test("a check that sends the script's text counts under the same key, whatever the keyPrefix", async (t) => {
    // Like a Cluster of ioredis 5.4.1, this client prefixes keys only for commands in lower case.
    // That version looks up a command's keys by its name as written. So "evalsha", followed by "EVAL" after NOSCRIPT,
    // would keep two counts for one caller.
    const client = {
      isCluster: true,
      options: { keyPrefix: "app:" },
      evalsha: () => assert.fail(),
      call(name: string, ...args: string[]) {
        const keyCount = name === name.toLowerCase() ? Number(args[1]) : 0;
        // The keys follow the script and their count.
        const isKey = (index: number) => index >= 2 && index < 2 + keyCount;
        const prefixed = args.map((arg, index) => (isKey(index) ? `app:${arg}` : arg));
        return send(name, prefixed);
      },
    };
    const { check } = open(t, { client });

    await check();
    await redis.client.script("FLUSH");

    assert.partialDeepStrictEqual(await check(), { source: "store", remaining: 1 });
  });

  test("a tick's checks stay in one call if the client may reorder two", async (t) => {
    const spy = vi.fn(send);
    const { limiter } = open(t, { send: spy });
    const checkMany = (round: number) => {
      const keys = Array.from({ length: 40 }, (_, index) => `${t.task.name}:${round}:${index}`);
      return limiter.checkEach(keys.map((key) => ({ policy: "api", key })));
    };
    await checkMany(1);

    spy.mockClear();
    await checkMany(2);

    const scriptCalls = spy.mock.calls.filter(([command]) => command === "EVALSHA");
    assert.equal(scriptCalls.length, 1);
  });

  test("a node whose clock is hours off repeats no call with a calendar", async (t) => {
    vi.useFakeTimers({ toFake: ["Date"], now: Date.now() + 6 * HOUR_MS });
    const spy = vi.fn(send);
    const policies = { api: patiently({ limits: [calendarWindow({ limit: 3, per: "day" })] }) };
    const { check } = open(t, { send: spy }, { policies });

    assert.equal((await check()).source, "store");
    const checkCalls = spy.mock.calls.filter(
      ([command, args]) => firstKeyOf(args).includes("{api:") && command === "EVALSHA",
    );
    assert.equal(checkCalls.length, 1);
  });

  test("trap 24: a ping fails if send forgets to return the reply", async (t) => {
    const { limiter } = open(t, { send: async () => {} });
    await assert.rejects(limiter.ping(), /send returned nothing/);
  });

  test("a client of redis without connect() gets an error with a remedy, and works after it", async (t) => {
    const client = createClient({ url: redis.url });
    t.onTestFinished(() => client.destroy());
    const { limiter, check } = open(t, { client });
    assert.equal((await check()).source, "fail-closed");
    await assert.rejects(limiter.ping(), /call its connect\(\)/);

    await client.connect();
    await eventually(async () => assert.equal((await check()).source, "store"));
  });

  for (const [name, create] of Object.entries({ createClient, createClientPool })) {
    test(`a check waits for the connect() of ${name} that follows it`, async (t) => {
      const client = create({ url: redis.url });
      t.onTestFinished(() => client.destroy());
      // settled() lets the check get as far as it can before the client connects.
      const checked = open(t, { client }).check();
      await settled();
      await client.connect();
      assert.equal((await checked).source, "store");
    });
  }

  for (const library of ["struct", "cjson"]) {
    test(`a server without ${library} gets an error with a remedy`, async (t) => {
      await redis.client.script("FLUSH");
      // Redis cannot drop a library, so the script asks for it by another name.
      const hide = (arg: string) => arg.replaceAll(`${library}.`, `no_${library}.`);
      const { limiter, request } = open(t, {
        send: (command, args) =>
          sendAndReword(command, args.map(hide), (message) => message.replace("no_", "")),
      });
      await assert.rejects(limiter.reset(request), /lacks the library struct or cjson; use Redis/);
    });
  }

  /** The part of a client of @upstash/redis that the store uses. */
  const upstashOver = (over: RedisSend) => ({
    readYourWritesSyncToken: "",
    client: {
      request: async ({ body }: { body: string[] }) => ({
        result: await over(body[0]!, body.slice(1)),
      }),
    },
  });

  test("a serverless limiter reports an outage and recovers, with no timer between its calls", async (t) => {
    let isDown = false;
    let rejected = 0;
    const client = upstashOver((...call) => {
      if (!isDown) return send(...call);
      rejected += 1;
      return Promise.reject("down");
    });
    const { timer, timers } = createWatchedTimer();
    const policies = { api: { ...api, onStoreFailure: "share" } } as const;
    const { limiter, warnings, request, check } = open(
      t,
      { client },
      { internal: { timer }, policies },
    );

    const reservation = await limiter.reserve(request);

    isDown = true;
    for (let times = 0; times < 30; times += 1) assert.notEqual((await check()).source, "store");
    await limiter.reserve({ ...request, key: "other" });
    await assert.rejects(limiter.settle(reservation, 0), { code: "STORE_UNAVAILABLE" });

    assert.equal(warnings.length, 2);
    assert.match(warnings[0]!, /^1 call to the shared store failed \(down\)/);
    assert.match(warnings[1]!, /^Limits are not enforced as configured/);
    assert.equal(timers.size, 0);
    assert.ok(rejected < 30, "the circuit opens");

    // The reservation took one of the 3 units, and this check takes another.
    isDown = false;
    await eventually(async () =>
      assert.partialDeepStrictEqual(await check(), { source: "store", remaining: 1 }),
    );
  });

  test("a serverless limiter rejects hybrid", (t) => {
    assert.throws(
      () => open(t, { client: upstashOver(send) }, { coordination: "hybrid" }),
      /"hybrid" needs nodes that last.*set it to "central"/,
    );
  });
});
