// The Redis script has two stages. The first is a fast path for plain buckets and windows. The second can run every
// command, and goes on where the first has stopped. This test sends random calls to the script, and to a copy whose
// first stage is switched off. Both must give the same answers, and store the same bytes with the same expiries. (The
// differential test compares only answers.)

import assert from "node:assert/strict";
import { calendarWindow, fixedWindow, slidingWindow, tokenBucket } from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { NAMED_SCRIPT, openManualRedis, setRedisClock } from "tidegate-test-support/manual-redis";
import { nameTwins } from "tidegate-test-support/name-twins";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { sized } from "tidegate-test-support/size";
import type { StoreProtocol } from "tidegate-test-support/stores";
import { test } from "vitest";
import { createPolicy, type Policy } from "../../../packages/tidegate/src/policy/policy.ts";
import { patch, readStored, withVisibleExpiries } from "./patched-script.ts";

const LIMITS = [
  tokenBucket({ capacity: 20, refill: "10/s" }),
  tokenBucket({ capacity: 20, refill: "7/s" }),
  fixedWindow({ limit: 20, window: "2s" }),
  slidingWindow({ limit: 20, window: "2s" }),
  calendarWindow({ limit: 60, per: "day" }),
];

/** The calls that hold units, repeated so that they are drawn more often. */
const RESERVATION_CALLS = ["reserve", "reserve", "reserve", "settle", "settle"];

const histories = fc.array(
  fc.record({
    // Around a whole second, by which expiries move, and beyond the windows of 2 s.
    passUs: fc.constantFrom(0, 1, 300_000, 999_999, 1_000_000, 3_000_000, 6_000_000),
    call: fc.constantFrom("check", "check", "list", "reset", ...RESERVATION_CALLS),
    // Up to one more than a limit of 20.
    units: fc.integer({ min: 0, max: 21 }),
    caller: fc.constantFrom("a", "b"),
  }),
  { minLength: 10, maxLength: 40 },
);
type Step = typeof histories extends fc.Arbitrary<(infer Item)[]> ? Item : never;

const RESERVATION_TTL_US = 2_000_000;

/** Sends the call of a step, and returns its answer. */
function sendCall(
  store: StoreProtocol,
  policy: Policy,
  key: string,
  { call, units, caller }: Step,
) {
  const part = { policy, key, cost: units };
  if (call === "check") return store.check({ policy, key, cost: units });
  if (call === "list") return store.run({ kind: "take", parts: [part] });
  if (call === "reset") return store.run({ kind: "reset", part });

  // Each caller has only two ids, so that retries and settlements often find a reservation.
  const id = `${caller}${units % 2}`;
  // Caller "a" reserves one key, and "b" two at once.
  const keys = caller === "a" ? [key] : [`${key}-2`, key];
  const partsOf = (used?: number) => keys.map((partKey) => ({ ...part, key: partKey, used }));
  if (call === "settle") return store.run({ kind: "settle", parts: partsOf(1), id });

  const record = { id, ttlUs: RESERVATION_TTL_US, fresh: false, holds: true };
  const reserved = store.run({ kind: "take", parts: partsOf(), record, receiptUs: record.ttlUs });
  // An id may have been used for another cost. Both stages must then give the same error.
  return Promise.resolve(reserved).catch(({ code }) => code);
}

/** Empties the first stage's loop over the keys, and sets `nextKey`, at which the second goes on, to the first key. */
function withoutFirstStage(script: string): string {
  return patch(script, "for position = 1, #values do", "nextKey = 1 for position = 1, 0 do");
}

/** Opens a store with this script. Returns a function that runs a step, and reads what it has left in Redis. */
function openObserved(
  server: RedisServer,
  clock: { now(): number },
  prefix: string,
  script: string,
) {
  const store = openManualRedis(server, clock, prefix, script);
  return async (policy: Policy, key: string, step: Step) => {
    const answer = await sendCall(store, policy, key, step);
    return { answer, stored: await readStored(server, prefix, policy, key) };
  };
}

test("both stages of the script agree", { skip: withoutRedis }, async (context) => {
  const server = await startRedis();
  context.onTestFinished(() => server.stop());

  let nowUs = Date.UTC(2026, 0, 1) * 1_000;
  const clock = { now: () => nowUs };
  const script = withVisibleExpiries(NAMED_SCRIPT);
  const runInBothStages = openObserved(server, clock, "both", script);
  const runInSecondStage = openObserved(server, clock, "second", withoutFirstStage(script));

  const limitLists = fc.shuffledSubarray(LIMITS, { minLength: 1, maxLength: 2 }).map(nameTwins);
  const policies = fc
    .tuple(limitLists, fc.constantFrom({}, { blockFor: "2s" }))
    .map(([limits, settings]) => createPolicy("api", { limits, ...settings }));

  let keyCount = 0;
  const property = fc.property(policies, histories, async (policy, history) => {
    const key = `k${keyCount}`;
    keyCount += 1;

    for (const step of history) {
      nowUs += step.passUs;
      await setRedisClock(server, nowUs);

      const withFastPath = runInBothStages(policy, key, step);
      const withoutFastPath = runInSecondStage(policy, key, step);
      assert.deepEqual(await withFastPath, await withoutFastPath);
    }
  });

  await fc.assert(property, { numRuns: sized(500, 25) });
});
