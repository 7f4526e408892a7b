// The Redis script has a shortcut for the usual checks of a sliding window (lua/usual-checks.lua). This test sends
// random calls to the script, and to a copy whose shortcut is switched off. Both must give the same answers, and store
// the same bytes with the same expiries.

import assert from "node:assert/strict";
import { fixedWindow, slidingWindow } from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { NAMED_SCRIPT, openManualRedis, setRedisClock } from "tidegate-test-support/manual-redis";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { sized } from "tidegate-test-support/size";
import type { StoreProtocol } from "tidegate-test-support/stores";
import { test } from "vitest";
import { createPolicy, type Policy } from "../../../packages/tidegate/src/policy/policy.ts";
import { patch, readStored, withVisibleExpiries } from "./patched-script.ts";

const WINDOW_US = 20_000_000;
/** The longest span. */
const SPAN_US = WINDOW_US / 20;
/** Up to a limit of 20, each request has a span of its own. */
const LIMITS = [3, 20, 100, 1_000, 10_000_000];
/** Too many units for a span in its narrow form. */
const HUGE_COST = 70_000;
/** Counts the keys that the shortcut has decided. */
const COUNTER_KEY = "test:shortcuts";

/** Returns one of the `usual` values, and only now and then a `rare` one. */
function mostly<const Value>(usual: Value[], rare: Value[], weight: number) {
  return fc.oneof(
    { arbitrary: fc.constantFrom(...usual), weight },
    { arbitrary: fc.constantFrom(...rare), weight: 1 },
  );
}

const calls = fc.record({
  kind: mostly(["check"], ["peek", "peek", "reserve", "refund", "block", "reset"], 30),
  // All policies have the same name, and so the same keys.
  policy: mostly(["usual"], ["raised", "longer", "twoLimits"], 60),
  key: mostly(["a"], ["b"], 3),
  cost: mostly([1, 1, 1, 2, 5], [0, 19, 50, HUGE_COST], 6),
});
type Call = typeof calls extends fc.Arbitrary<infer Item> ? Item : never;

const ticks = fc.record({
  passUs: mostly(
    [1, 333_333, SPAN_US - 1, SPAN_US, 4 * SPAN_US, 4 * SPAN_US + 100_000],
    [0, -1, -SPAN_US, -2 * WINDOW_US, WINDOW_US - 1, WINDOW_US, WINDOW_US - SPAN_US],
    8,
  ),
  calls: fc.array(calls, { minLength: 1, maxLength: 5 }),
});
type Tick = typeof ticks extends fc.Arbitrary<infer Item> ? Item : never;

function checkAlone(cost: number, policy: Call["policy"] = "usual"): Tick {
  return { passUs: 1_000, calls: [{ kind: "check", policy, key: "a", cost }] };
}

function checkUnits(passUs: number, count: number): Tick {
  return { passUs, calls: Array.from({ length: count }, () => checkAlone(1).calls[0]!) };
}

/** Limits with histories that are rarely drawn. */
const EXAMPLES: [number, Tick[]][] = [
  // The last unit is taken while the oldest span has only one step, which is at its end.
  [100, [checkAlone(1), checkAlone(5), checkAlone(94)]],
  [100, [checkAlone(1, "twoLimits")]],
  // The only wide span expires, and several checks join the newest.
  [10 * HUGE_COST, [checkAlone(HUGE_COST), checkUnits(WINDOW_US - 1, 1), checkUnits(1, 5)]],
];

function createPolicies(limit: number): Record<Call["policy"], Policy> {
  const window = `${WINDOW_US / 1_000}ms` as const;
  const usual = slidingWindow({ limit, window });
  const limits = [usual, fixedWindow({ name: "day", limit, window: "1d" })];
  return {
    usual: createPolicy("api", { limits: [usual] }),
    raised: createPolicy("api", { limits: [slidingWindow({ limit: 2 * limit, window })] }),
    longer: createPolicy("api", { limits: [slidingWindow({ limit, window: "1m" })] }),
    twoLimits: createPolicy("api", { limits }),
  };
}

function send(store: StoreProtocol, policy: Policy, key: string, { kind, cost }: Call, id: string) {
  const part = { policy, key, cost };
  if (kind === "check") return store.check(part);
  if (kind === "peek") return store.peek(part);
  if (kind === "reset") return store.run({ kind, part });
  if (kind === "block") return store.run({ kind, part, forUs: SPAN_US });
  if (kind === "refund") return store.run({ kind: "give", part, takenAt: Infinity });

  const record = { id, ttlUs: SPAN_US, fresh: false, holds: true };
  return store.run({ kind: "take", parts: [part], record, receiptUs: record.ttlUs });
}

/** Returns a function that sends the calls of one tick, and reads what they have left in Redis. */
function openObserved(
  server: RedisServer,
  clock: { now(): number },
  prefix: string,
  script: string,
) {
  const store = openManualRedis(server, clock, prefix, withVisibleExpiries(script));
  let ids = 0;
  return async (policies: ReturnType<typeof createPolicies>, run: number, tick: Call[]) => {
    const answers = await Promise.all(
      tick.map((call) => send(store, policies[call.policy], call.key + run, call, `id${ids++}`)),
    );
    const stored = await Promise.all(
      tick.map(({ key }) => readStored(server, prefix, policies.usual, key + run)),
    );
    return { answers, stored };
  };
}

test("the shortcut agrees with the general code", { skip: withoutRedis }, async (context) => {
  const server = await startRedis();
  context.onTestFinished(() => server.stop());

  let nowUs = Date.UTC(2026, 0, 1) * 1_000;
  const clock = { now: () => nowUs };
  const counting = patch(NAMED_SCRIPT, "if wasUsual then", `$& call('INCR', '${COUNTER_KEY}')`);
  const switchedOff = patch(NAMED_SCRIPT, "if not head then", "if true then");
  const runWithShortcut = openObserved(server, clock, "shortcut", counting);
  const runWithout = openObserved(server, clock, "general", switchedOff);

  let run = 0;
  let tickCount = 0;
  const histories = fc.array(ticks, { minLength: 15, maxLength: 30 });
  const property = fc.property(fc.constantFrom(...LIMITS), histories, async (limit, history) => {
    const policies = createPolicies(limit);
    run += 1;

    for (const tick of history) {
      tickCount += 1;
      nowUs += tick.passUs;
      await setRedisClock(server, nowUs);

      const [actual, expected] = await Promise.all([
        runWithShortcut(policies, run, tick.calls),
        runWithout(policies, run, tick.calls),
      ]);
      assert.deepEqual(actual, expected);
    }
  });
  await fc.assert(property, { numRuns: sized(1_000, 25), examples: EXAMPLES });

  const shortcuts = Number(await server.client.get(COUNTER_KEY));
  assert.ok(shortcuts > tickCount / 10, `${shortcuts} shortcuts in ${tickCount} ticks`);
});
