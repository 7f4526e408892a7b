// A key tracks only a limited number of its reservations one by one. Here 300 reservations of 3 units each are taken
// from a bucket of 1,000, and settled out of order to 0, 1 or 2 units. Memory and Redis must return the same decisions,
// and lose no units.

import assert from "node:assert/strict";
import { tokenBucket } from "tidegate";
import { type Command, InMemory } from "tidegate/internal";
import { openManualRedis, setRedisClock } from "tidegate-test-support/manual-redis";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import type { StoreProtocol } from "tidegate-test-support/stores";
import { afterAll, beforeAll, test } from "vitest";
import { createPolicy } from "../../../packages/tidegate/src/policy/policy.ts";
import { createManualClock } from "../../../packages/tidegate/test/support/manual-clock.ts";

let server: RedisServer;

beforeAll(async () => {
  if (withoutRedis === false) server = await startRedis();
});
afterAll(() => server?.stop());

const RESERVATION_COUNT = 300;
const TTL_US = 60_000_000;

/** Runs a command, and drops what may differ: the source, and `decisions`, which is optional with a record. */
async function comparableOutcome(store: StoreProtocol, command: Command) {
  const { decision, decisions: _, ...rest } = await store.run(command);
  return { ...rest, decision: { ...decision, source: undefined } };
}
test("memory and Redis give back the same for 300 reservations, more than are tracked one by one", {
  tags: "release",
  skip: withoutRedis,
}, async () => {
  const clock = createManualClock();
  const redis = openManualRedis(server, clock, "many");
  const memory = new InMemory({ clock });
  // At 97/s, the refill of a unit is no whole number of microseconds.
  for (const { name, refill } of [
    { name: "whole", refill: "100/s" },
    { name: "parts", refill: "97/s" },
  ] as const) {
    const policy = createPolicy(name, { limits: [tokenBucket({ capacity: 1_000, refill })] });
    const part = (cost: number) => ({ policy, key: "k", cost });
    const runOnBoth = async (command: Command) => {
      await setRedisClock(server, clock.now());
      const [actual, expected] = await Promise.all([
        comparableOutcome(redis, command),
        comparableOutcome(memory, command),
      ]);
      assert.deepEqual(actual, expected);
      return actual.decision;
    };

    const ids = Array.from({ length: RESERVATION_COUNT }, (_, index) => `r${index}`);
    for (const id of ids) {
      const record = { id, ttlUs: TTL_US };
      await runOnBoth({ kind: "take", parts: [part(3)], record, receiptUs: TTL_US });
    }

    // A step of 101 visits each of the 300 ids once, out of order.
    for (let index = 0; index < RESERVATION_COUNT; index += 1) {
      clock.setUs(clock.now() + (index % 3) * 333);
      const id = ids[(index * 101) % RESERVATION_COUNT]!;
      await runOnBoth({ kind: "settle", parts: [{ ...part(0), used: index % 3 }], id });
    }

    // Settling an unknown id only reads the bucket.
    const { remaining } = await runOnBoth({ kind: "settle", parts: [part(0)], id: "none" });
    // On average one unit of each reservation is in use, less the refill of a tenth of a second.
    assert.ok(remaining >= 700 && remaining <= 710, `${remaining} remain`);
  }
});
