// Both stages of the Redis script give the same answers, and store the same bytes with the same expiries.
// The differential test compares only answers, and replaces the expiries.

import assert from "node:assert/strict";
import { calendarWindow, fixedWindow, slidingWindow, tokenBucket } from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { openManualRedis, setRedisClock } from "tidegate-test-support/manual-redis";
import { nameTwins } from "tidegate-test-support/name-twins";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { sized } from "tidegate-test-support/size";
import type { StoreProtocol } from "tidegate-test-support/stores";
import { test } from "vitest";
import { createPolicy, type Policy } from "../../../packages/tidegate/src/policy/policy.ts";
import { createKeyNames } from "../../../packages/tidegate/src/stores/redis/protocol/key.ts";
import { SCRIPT } from "../../../packages/tidegate/src/stores/redis/script.ts";

const LIMITS = [
  tokenBucket({ capacity: 20, refill: "10/s" }),
  tokenBucket({ capacity: 20, refill: "7/s" }),
  fixedWindow({ limit: 20, window: "2s" }),
  slidingWindow({ limit: 20, window: "2s" }),
  calendarWindow({ limit: 60, per: "day" }),
];

/** The calls that hold units, repeated so that they are drawn more often. */
const HOLDING = ["reserve", "reserve", "reserve", "settle", "settle"];

const steps = fc.array(
  fc.record({
    passUs: fc.constantFrom(0, 1, 300_000, 999_999, 1_000_000, 3_000_000, 6_000_000),
    call: fc.constantFrom("check", "check", "list", "reset", ...HOLDING),
    units: fc.integer({ min: 0, max: 21 }),
    caller: fc.constantFrom("a", "b"),
  }),
  { minLength: 10, maxLength: 40 },
);
type Step = typeof steps extends fc.Arbitrary<(infer One)[]> ? One : never;

function run(store: StoreProtocol, policy: Policy, key: string, { call, units, caller }: Step) {
  const part = { policy, key, cost: units };
  if (call === "check") return store.check({ policy, key, cost: units });
  if (call === "list") return store.run({ kind: "take", parts: [part] });
  if (call === "reset") return store.run({ kind: "reset", part });

  const id = `${caller}${units % 2}`;
  const partsOf = (used?: number) =>
    (caller === "a" ? [key] : [`${key}-2`, key]).map((own) => ({ ...part, key: own, used }));
  if (call === "settle") return store.run({ kind: "settle", parts: partsOf(1), id });

  const record = { id, ttlUs: 2_000_000, fresh: false, holds: true };
  const reserved = store.run({ kind: "take", parts: partsOf(), record, receiptUs: record.ttlUs });
  // An id may have been used for another cost. Both stages must then give the same error.
  return Promise.resolve(reserved).catch(({ code }) => code);
}

function replace(text: string, old: string, by: string): string {
  assert.ok(text.includes(old), `the script has ${old}`);
  return text.replaceAll(old, by);
}

test("both stages of the script agree", { skip: withoutRedis }, async (context) => {
  const server = await startRedis();
  context.onTestFinished(() => server.stop());

  let nowUs = Date.UTC(2026, 0, 1) * 1_000;
  // Both scripts copy each expiry to a key of its own, where it can be compared.
  const expire = "call('PEXPIREAT', key, lastExpiryText)";
  const both = replace(
    SCRIPT.text,
    expire,
    `call('SET', key .. ':ends', lastExpiryText) ${expire}`,
  );
  // This one skips the loop of the first stage, so the second gets all the work.
  const second = replace(
    both,
    "for position = 1, #values do",
    "nextKey = 1 for position = 1, 0 do",
  );
  const open = (prefix: string, text: string) => {
    return { prefix, store: openManualRedis(server, { now: () => nowUs }, prefix, text) };
  };
  const sides = [open("both", both), open("second", second)];

  let keys = 0;
  const limits = fc.shuffledSubarray(LIMITS, { minLength: 1, maxLength: 2 }).map(nameTwins);
  const policies = limits.map((own) => createPolicy("api", { limits: own }));
  const property = fc.property(policies, steps, async (policy, history) => {
    const key = `k${keys}`;
    keys += 1;
    for (const step of history) {
      nowUs += step.passUs;
      await setRedisClock(server, nowUs);
      const seen = sides.map(async ({ prefix, store }) => {
        const answer = await run(store, policy, key, step);
        const name = createKeyNames(prefix, undefined)(policy.name, key);
        const [value, expiry] = await server.client.mgetBuffer(name, `${name}:ends`);
        return { answer, value, expiry };
      });
      assert.deepEqual(await seen[0], await seen[1]);
    }
  });

  await fc.assert(property, { numRuns: sized(500, 25) });
});
