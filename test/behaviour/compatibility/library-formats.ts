// The formats of the library: values in Redis, rows, the calls to Durable Objects, and gossip.

import assert from "node:assert/strict";
import { createLimiter, manualClock } from "tidegate";
import { gossip } from "tidegate/gossip";
import { type InternalTelemetry, wrapStore } from "tidegate/internal";
import { eventually } from "tidegate-test-support/eventually";
import { openManualRedis, setRedisClock } from "tidegate-test-support/manual-redis";
import { createObjectStorage } from "tidegate-test-support/object-storage";
import { type RedisServer, startRedis } from "tidegate-test-support/redis-server";
import { asShared, type StoreProtocol } from "tidegate-test-support/stores";
import type { Scope } from "tidegate-test-support/suite-scope";
import { readMessage } from "../../../packages/tidegate/src/coordination/gossip/wire/read-message.ts";
import { answerCalls } from "../../../packages/tidegate/src/stores/cloudflare/counts-object.ts";
import { DurableObjectStore } from "../../../packages/tidegate/src/stores/cloudflare/durable-objects.ts";
import { REPLACE_ROW } from "../../../packages/tidegate/src/stores/rows/sqlite-statements.ts";
import type { StoredFormat } from "./format.ts";
import {
  DIVISIBLE,
  expectCounts,
  expectStory,
  POLICIES,
  runningClock,
  START,
  writeCounts,
  writeStory,
} from "./story.ts";

export const SECRET = "the secret of the samples";
const NOW_US = 1_000 * Date.parse(START);

/** No call times out, however busy the machine is. */
export function limiterOn(store: StoreProtocol) {
  const [clock, timer] = [manualClock(new Date(START)), { after: () => () => {} }];
  const options = {
    clock,
    internal: { timer },
    telemetry: { onWarning() {} },
    coordination: "central",
  } as const;
  return createLimiter({ ...options, store: wrapStore(asShared(store)), policies: POLICIES });
}

/** By key: the command that writes it, and its arguments in Base64. */
export type RedisDump = Record<string, [command: string, ...values: string[]]>;

export async function dumpRedis({ client }: RedisServer, pattern: string): Promise<RedisDump> {
  const dump: RedisDump = {};
  for (const key of (await client.keys(pattern)).sort()) {
    const [command, values] = await {
      string: async () => ["SET", [(await client.getBuffer(key))!]] as const,
      list: async () => ["RPUSH", await client.lrangeBuffer(key, 0, -1)] as const,
      async hash() {
        const fields = Object.entries(await client.hgetallBuffer(key));
        return ["HSET", fields.flatMap(([name, value]) => [Buffer.from(name), value])] as const;
      },
      async zset() {
        const pairs = (await client.callBuffer("ZRANGE", key, 0, -1, "WITHSCORES")) as Buffer[];
        return ["ZADD", pairs.flat().reverse()] as const;
      },
    }[await client.type(key)]!();
    dump[key] = [command, ...values.map((value) => value.toString("base64"))];
  }
  return dump;
}

export async function redisWith(context: Scope, dump: RedisDump = {}): Promise<RedisServer> {
  const redis = await startRedis();
  context.onTestFinished(() => redis.stop());
  for (const [key, [command, ...values]] of Object.entries(dump))
    await redis.client.call(command, key, ...values.map((value) => Buffer.from(value, "base64")));
  return redis;
}

export async function limiterOnRedis(redis: RedisServer) {
  await setRedisClock(redis, NOW_US);
  return limiterOn(openManualRedis(redis, { now: () => NOW_US }, "tidegate"));
}

export const redisValues: StoredFormat<RedisDump> = {
  async record(context) {
    const redis = await redisWith(context);
    await writeStory(await limiterOnRedis(redis));
    return dumpRedis(redis, "tidegate:v*");
  },
  read: async (context, dump) => expectStory(await limiterOnRedis(await redisWith(context, dump))),
};

/** PostgreSQL and SQLite have the same rows, without the number of a Durable Object. */
export type ObjectRow = [object: number, name: string, state: string, expires: number];

export function openObjects(saved: readonly ObjectRow[] = []) {
  const storages = Array.from({ length: 16 }, () => createObjectStorage());
  for (const [object, ...row] of saved) storages[object]!.sql.exec(REPLACE_ROW, ...row);
  const calls: [object: number, request: string, response: string][] = [];
  const answer = (object: number, body: string) => {
    calls.push([object, body, answerCalls(storages[object]!, body, NOW_US)]);
    return calls.at(-1)![2];
  };
  const rows = () =>
    storages.flatMap(({ sql }, object) =>
      sql
        .exec("SELECT name, state, expires FROM tidegate_counts")
        .toArray()
        .map((row) => [object, ...Object.values(row)] as ObjectRow),
    );
  const store = new DurableObjectStore(storages.length, async (name, body) =>
    answer(Number(name.split("-")[1]), body),
  );
  return { store, calls, answer, rows };
}

export const rows: StoredFormat<ObjectRow[]> = {
  async record() {
    const objects = openObjects();
    await writeStory(limiterOn(objects.store));
    return objects.rows();
  },
  read: (_, saved) => expectStory(limiterOn(openObjects(saved).store)),
};

/** A Worker of one version calls the objects of another. */
export const objectCalls: StoredFormat<ReturnType<typeof openObjects>["calls"]> = {
  async record() {
    const { store, calls } = openObjects();
    await writeStory(limiterOn(store));
    return calls;
  },
  async read(_, calls) {
    const objects = openObjects();
    for (const [object, request] of calls) objects.answer(object, request);
    await expectStory(limiterOn(objects.store));
    const responses = calls.map(([, , response]) => response);
    await writeStory(limiterOn(new DurableObjectStore(16, async () => responses.shift()!)));
    assert.deepEqual(responses, []);
  },
};

/** Starts the node "a" or "b". `send` gets its messages. */
export function openPeer(
  context: Scope,
  address: string,
  send: (message: Uint8Array) => void = () => {},
  telemetry?: InternalTelemetry,
) {
  const { promise: opened, resolve } = Promise.withResolvers<(message: Uint8Array) => void>();
  const transport = {
    address,
    members: () => ["a", "b"],
    open: resolve,
    send: (_: string, message: Uint8Array) => send(message.slice()),
    close() {},
  };
  const limiter = createLimiter({
    coordination: "gossip",
    gossip: gossip({ transport, secret: SECRET, interval: "10ms" }),
    policies: DIVISIBLE,
    clock: runningClock(),
    ...(telemetry && { telemetry }),
  });
  context.onTestFinished(() => limiter.close());
  return { limiter, receive: (message: Uint8Array) => opened.then((receive) => receive(message)) };
}

/** The messages from "a" to "b", in Base64. */
export const gossipMessages: StoredFormat<string[]> = {
  async record(context) {
    const messages: string[] = [];
    const a = openPeer(context, "a", (message) => {
      messages.push(Buffer.from(message).toString("base64"));
      b.receive(message);
    });
    const b = openPeer(context, "b", (message) => a.receive(message));
    await Promise.all([a.limiter.ping(), b.limiter.ping()]);
    await writeCounts(a.limiter);
    await eventually(() => expectCounts(b.limiter));
    return [...messages];
  },
  async read(context, messages) {
    const rejected: unknown[] = [];
    const gossiped: InternalTelemetry["gossiped"] = ({ reason }) =>
      void (reason && rejected.push(reason));
    const b = openPeer(context, "b", undefined, { gossiped });
    for (const message of messages) await b.receive(Buffer.from(message, "base64"));
    assert.deepEqual(rejected, []);
    // A node counts no replayed answer. The sample of its files shows that it applies the same layout.
    const read = messages.map((text) => readMessage(Buffer.from(text, "base64").subarray(0, -32)));
    assert.ok(read.every(({ header }) => header.address === "a" && header.to === "b"));
    const counts = read
      .flatMap(({ deltas }) => deltas.flatMap(({ registers }) => registers))
      .flatMap(({ names, units }) => (names?.key === "ann" ? `${names.policy} ${units}` : []));
    assert.deepEqual(new Set(counts), new Set(["bucket 3", "fixed 3", "sliding 3", "month 3"]));
  },
};
