// In every store, a count follows the id of its limit, and carried units keep their age.

import assert from "node:assert/strict";
import { test } from "node:test";
import {
  calendarWindow,
  fixedWindow,
  type Limit,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import type { ComparedStore } from "tidegate-test-support/hold-equal";
import { createLimitSet } from "../../../packages/tidegate/src/policy/limit-set.ts";
import { createChooser, createPlans } from "../../../packages/tidegate/src/policy/plans.ts";
import { type Policy, readLimits } from "../../../packages/tidegate/src/policy/policy.ts";
import { readBase } from "../../../packages/tidegate/src/policy/policy-options.ts";
import {
  createServerClock,
  type ManualClock,
} from "../../../packages/tidegate/test/support/manual-clock.ts";

const MIDNIGHT_US = Date.UTC(2026, 2, 1) * 1_000;
const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];

const sliding = (limit: number, window: string | number) => slidingWindow({ limit, window });
const fixed = (limit: number, window: string | number) => fixedWindow({ limit, window });
const fromFirst = (limit: number, window: string | number) =>
  fixedWindow({ limit, window, start: "first-request" });
const log = (limit: number, window: number) => slidingLog({ limit, window });
const bucket = (capacity: number, ms: number) =>
  tokenBucket({ capacity, refill: `${capacity}/${ms}ms` });
const KINDS = [sliding, fixed, fromFirst, log, bucket];

/** As in a limiter, small sliding windows become logs. */
function chooserOf(limits: Limit[], plans: Record<string, Limit[]> = {}) {
  const base = { ...readBase("api", { limits }), isExact: true };
  const read = readLimits("api", "limits", limits, limits);
  const standard = createLimitSet({ base, plan: undefined, choice: "" }, read);
  const choose = createChooser(standard, createPlans(standard, plans));
  return (choice: Parameters<typeof choose>[0]) => choose(choice).policies[0]!;
}

const policyOf = (...limits: Limit[]) => chooserOf(limits)({});

type OpenStore = (clock: ManualClock) => ComparedStore;

/** Opens a key of an empty store. Times are milliseconds since midnight. */
async function openKey(openStore: OpenStore) {
  const clock = createServerClock(MIDNIGHT_US);
  const place = openStore(clock);
  await place.clear();
  const store = place.open();
  async function check(ms: number, policy: Policy, cost = 1, consume = true) {
    clock.setUs(MIDNIGHT_US + 1_000 * ms);
    await place.setClock?.();
    return store.decide(policy, "k", cost, consume);
  }
  /** Uses the policies in turn, and returns the number of allowed requests. */
  async function send(policies: Policy[], { count = 0, from = 0, every = 0 }) {
    let allowed = 0;
    for (let sent = 0; sent < count; sent += 1)
      if ((await check(from + sent * every, policies[sent % policies.length]!)).allowed)
        allowed += 1;
    return allowed;
  }
  return { check, send };
}

export function changedLimitsContract(numRuns: number, openStore: OpenStore): void {
  idsContract(openStore);
  agesContract(openStore);
  historiesContract(numRuns, openStore);
}

function idsContract(openStore: OpenStore): void {
  for (const kind of [sliding, bucket]) {
    test(`a request's 10 a day become 25, beside a rule for the minute: ${kind.name}`, async () => {
      const { send } = await openKey(openStore);
      const choose = chooserOf([fixed(100, "1h")]);
      const allowed = [];
      for (const limit of [kind(10, DAY), kind(5, MINUTE), kind(25, DAY)])
        allowed.push(await send([choose({ limits: [limit] })], { count: 26, from: 12 * HOUR }));
      assert.deepEqual(allowed, [10, 5, 15]);
    });
  }

  test("a request's rules for the minute and the day count apart, whatever the policy has", async () => {
    const daily = fixed(10, DAY);
    for (const usual of [[fixed(100, MINUTE)], [fixed(100, MINUTE), fixed(1_000, DAY)]]) {
      for (const other of [daily, { ...daily, name: "exports" }]) {
        const { send } = await openKey(openStore);
        const choose = chooserOf(usual);
        assert.equal(await send([choose({ limits: [fixed(5, MINUTE)] })], { count: 6 }), 5);
        assert.equal(await send([choose({ limits: [other] })], { count: 11 }), 10);
      }
    }
  });

  test("limits keep their counts if their order, numbers and algorithms change at once", async () => {
    const { check } = await openKey(openStore);
    await check(HOUR, policyOf(bucket(10, MINUTE), sliding(20, DAY)), 7);
    await check(2 * HOUR, policyOf(bucket(10, MINUTE), sliding(20, DAY)), 2);
    const daily = calendarWindow({ limit: 100, per: "day" });
    const { limits } = await check(
      2 * HOUR,
      policyOf(fixed(100, HOUR), daily, bucket(100, MINUTE)),
      0,
      false,
    );
    assert.deepEqual(
      limits!.map(({ remaining }) => remaining),
      [100, 91, 98],
    );
  });

  test("a limit of a list keeps its count if it gets or loses its name", async () => {
    for (const kind of KINDS) {
      const daily = kind(10, DAY);
      const named = policyOf(kind(50, HOUR), { ...daily, name: "day" });
      const unnamed = policyOf(daily, kind(50, HOUR));
      for (const policies of [
        [named, unnamed],
        [unnamed, named],
        [policyOf(daily), named],
      ]) {
        const { send } = await openKey(openStore);
        assert.equal(await send(policies, { count: 12, from: HOUR }), 10, kind.name);
      }
    }
  });

  test("a single limit keeps its count if its period changes", async () => {
    for (const kind of KINDS) {
      for (const period of [MINUTE, DAY]) {
        const { check } = await openKey(openStore);
        await check(12.5 * HOUR, policyOf(kind(100, HOUR)), 80);
        const { remaining } = await check(12.5 * HOUR, policyOf(kind(150, period)));
        assert.equal(remaining, 69, `${kind.name}, ${period}`);
      }
    }
  });
}

function agesContract(openStore: OpenStore): void {
  test("after a sliding 10 a day was 50 for an hour, a key is served 25 hours later", async () => {
    for (const from of [0, 9 * HOUR, 22 * HOUR]) {
      const { check } = await openKey(openStore);
      const usual = policyOf(sliding(10, "1d"));
      await check(from, usual);
      await check(from, policyOf(sliding(50, "1d")), 20);
      assert.equal((await check(from + HOUR, usual, 1, false)).allowed, false);
      assert.equal((await check(from + 25 * HOUR, usual)).allowed, true);
    }
  });

  test("a key under plans of 10 and of 100 a minute gets its 4 a minute", async () => {
    const { send } = await openKey(openStore);
    const choose = chooserOf([sliding(10, "1m")], { pro: [sliding(100, "1m")] });
    assert.equal(
      await send([choose({}), choose({ plan: "pro" })], { count: 240, every: 15_000 }),
      240,
    );
  });

  test("in a rolling deployment from 10/s to 30/s, a key gets its 6/s", async () => {
    const { send } = await openKey(openStore);
    const policies = [10, 30].map((limit) => policyOf(sliding(limit, "1s")));
    assert.equal(await send(policies, { count: 80, every: 167 }), 80);
  });

  test("a window of 30 days that is eased to 7 ends on day 30 at the latest", async () => {
    const { check } = await openKey(openStore);
    const eased = policyOf(fromFirst(10, "7d"));
    await check(0, policyOf(fromFirst(10, "30d")), 10);
    assert.equal((await check(29 * DAY, eased)).retryAfterMs, DAY);
    assert.equal((await check(30 * DAY, eased, 10)).allowed, true);
  });

  test("if 1,000 a day become 100 an hour, the units of the morning do not fill the hour", async () => {
    for (const kind of KINDS) {
      const { check } = await openKey(openStore);
      for (let hour = 0; hour < 5; hour += 1)
        await check(hour * HOUR, policyOf(kind(1_000, DAY)), 100);
      assert.equal((await check(8 * HOUR, policyOf(kind(100, HOUR)), 85)).allowed, true, kind.name);
    }
  });
}

const sizes = fc.constantFrom(3, 10, 20, 21, 30);
const rules = fc.record({
  kind: fc.constantFrom(...KINDS),
  units: sizes,
  ms: fc.constantFrom(1_000, 1_000, 3_000, 10_000),
});
/** Definitions of one period that can alternate: the windows of the clock and the log, or one other algorithm. */
const alternatives = fc
  .constantFrom<typeof KINDS>([sliding], [sliding, fixed, log], [fromFirst], [bucket])
  .chain((kinds) =>
    fc.array(fc.record({ kind: fc.constantFrom(...kinds), units: sizes, ms: fc.constant(1_000) }), {
      minLength: 2,
      maxLength: 3,
    }),
  );
const changes = fc.oneof(
  fc.tuple(rules, rules).map((all) => ({ all, maxChanges: 1 })),
  fc
    .oneof(fc.tuple(rules, rules), alternatives)
    .map((all) => ({ all, maxChanges: Number.POSITIVE_INFINITY })),
);
const steps = fc.array(
  fc.record({
    gapMs: fc.oneof(fc.nat(300), fc.nat(3_000)),
    cost: fc.integer({ min: 1, max: 3 }),
    isChange: fc.boolean(),
  }),
  { minLength: 30, maxLength: 60 },
);

function historiesContract(numRuns: number, openStore: OpenStore): void {
  test("a caller who keeps every limit that was ever in force is not denied", async () => {
    const property = fc.asyncProperty(changes, steps, async ({ all, maxChanges }, history) => {
      const { check } = await openKey(openStore);
      const policies = all.map(({ kind, units, ms }) => policyOf(kind(units, ms)));
      // An estimate can count a unit for one more window: that of a sliding window, or of a window after a bucket.
      const estimates = all.filter(
        ({ kind, units }) =>
          (kind === sliding && units > 20) ||
          (kind === fixed && all.slice(0, maxChanges).some((old) => old.kind === bucket)),
      );
      const lateMs = Math.max(0, ...estimates.map(({ ms }) => ms));
      const taken: number[] = [];
      let [now, turn] = [0, 0];
      for (const { gapMs, cost, isChange } of history) {
        now += gapMs;
        if (isChange && turn < maxChanges && taken.length > 5) turn += 1;
        const usedIn = (ms: number) => taken.filter((time) => time > now - ms - lateMs).length;
        if (all.some(({ units, ms }) => usedIn(ms) + cost > units)) continue;
        assert.ok((await check(now, policies[turn % all.length]!, cost)).allowed, `at ${now} ms`);
        taken.push(...Array(cost).fill(now));
      }
    });
    await fc.assert(property, { numRuns });
  });

  test("a bucket in turn with a window allows its rate, and locks nobody out", async () => {
    for (const kind of [sliding, fixed]) {
      const { send } = await openKey(openStore);
      const [first, second] = [policyOf(bucket(30, 1_000)), policyOf(kind(30, 1_000))];
      const allowed = await send([first, first, second, first, second, second], {
        count: 384,
        every: 13,
      });
      assert.ok(allowed >= 4 * 30 && allowed <= 6 * 30, `${kind.name}: ${allowed} in 5 s`);
    }
  });

  test("definitions in turn allow no more than the largest", async () => {
    const property = fc.asyncProperty(alternatives, fc.nat(999), async (all, from) => {
      const policies = all.map(({ kind, units }) => policyOf(kind(units, 1_000)));
      const { send } = await openKey(openStore);
      const larger = Math.max(...all.map(({ units }) => units));
      assert.ok((await send(policies, { count: 3 * larger, from })) <= larger);
      assert.ok((await send(policies, { count: 120, from, every: 16 })) <= 2 * larger);
    });
    await fc.assert(property, { numRuns: Math.ceil(numRuns / 5) });
  });
}
