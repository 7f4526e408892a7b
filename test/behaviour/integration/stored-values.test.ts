// Nodes of an earlier version share the counts of plain limits with this one. The fixture has the Redis keys, decisions
// and values of version 0.1. Do not record it again: if a value must change, raise KEY_VERSION.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { calendarWindow, fixedWindow, leakyBucket, slidingWindow, tokenBucket } from "tidegate";
import { openManualRedis, setRedisClock } from "tidegate-test-support/manual-redis";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { afterAll, beforeAll, describe, test } from "vitest";
import { createPolicy } from "../../../packages/tidegate/src/policy/policy.ts";

const POLICIES = {
  bucket: [tokenBucket({ capacity: 20, refill: "10/s" })],
  seventh: [tokenBucket({ capacity: 20, refill: "7/s" })],
  leaky: [leakyBucket({ queue: 20, rate: "7/s" })],
  fixed: [fixedWindow({ limit: 20, window: "2s" })],
  sliding: [slidingWindow({ limit: 20, window: "2s" })],
  calendar: [calendarWindow({ limit: 20, per: "day", timeZone: "Europe/Berlin" })],
  two: [
    tokenBucket({ name: "burst", capacity: 20, refill: "10/s" }),
    calendarWindow({ name: "quota", limit: 30, per: "month" }),
  ],
};

type Columns = [
  key: string,
  atUs: string,
  cost: string,
  allowed: string,
  remaining: string,
  hex: string,
];

/** Each line is a check, with its decision and the value that its Redis key had afterwards. */
const lines = readFileSync(new URL("../../fixtures/stored-values.txt", import.meta.url), "utf8")
  .trim()
  .split("\n")
  .map((line) => {
    const [key, atUs, cost, allowed, remaining, hex] = line.split(" ") as Columns;
    return { key, atUs, cost: Number(cost), expected: { allowed, remaining, hex } };
  });

describe("the values of an earlier version", { skip: withoutRedis }, () => {
  let server: RedisServer;
  beforeAll(async () => {
    server = await startRedis();
  });
  afterAll(() => server.stop());

  for (const [name, limits] of Object.entries(POLICIES)) {
    test(`${name}: checks write the same bytes`, async () => {
      const policy = createPolicy(name, { limits });
      const own = lines.filter(({ key }) => key.includes(`{${name}:`));
      assert.notEqual(own.length, 0);
      let nowUs = 0;
      const store = openManualRedis(server, { now: () => nowUs }, "tidegate");

      for (const { key, atUs, cost, expected } of own) {
        nowUs = Number(atUs);
        await setRedisClock(server, nowUs);

        const { allowed, remaining } = await store.check({ policy, key: "user%1", cost });

        const value = await server.client.getBuffer(key);
        const actual = {
          allowed: `${allowed}`,
          remaining: `${remaining}`,
          hex: value?.toString("hex"),
        };
        assert.deepEqual(actual, expected, atUs);
      }
    });
  }
});
