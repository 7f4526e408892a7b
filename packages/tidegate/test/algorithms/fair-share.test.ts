// Fair shares in memory: the shares under load, the options, and the features around the store.

import assert from "node:assert/strict";
import { test } from "node:test";
import { createLimiter, fairShare, type Limit, TidegateError, tokenBucket } from "tidegate";
import { InMemory, type InternalTelemetry, wrapStore } from "tidegate/internal";
import { describeLimit } from "tidegate/internal/options";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { createManualClock } from "../support/manual-clock.ts";
import { settled } from "../support/manual-timer.ts";
import { createSharedStore } from "../support/shared-store.ts";
import { createTestLimiter } from "../support/test-limiter.ts";

const SHARE = fairShare({ capacity: 200, refill: "100/s" });
const of = (key: string, cost = 1) => ({ policy: "api", key, cost });

interface Tenants {
  /** Requests per second, of all keys together. */
  readonly asks: number;
  /** Number of keys, which ask in turn; default 1. */
  readonly keys?: number;
  readonly cost?: number;
  readonly weight?: number;
  readonly guaranteed?: string;
}

/** Returns the units per second of each group, over 10 s after a start of 5 s, and the codes of warnings. */
function measureShares(groups: readonly Tenants[], pauseMs = 1) {
  const warnings = new Set<string>();
  const plans = groups.map(({ weight, guaranteed }, at) => [
    `p${at}`,
    [fairShare({ weight, guaranteed })],
  ]);
  const { limiter, clock } = createTestLimiter(
    { api: { limits: [SHARE], plans: Object.fromEntries(plans) } },
    { telemetry: { onWarning: ({ code }) => void warnings.add(code) } },
  );
  const sent = groups.map(() => 0);
  const rates = groups.map(() => 0);
  let total = 0;
  for (let ms = 0; ms < 15_000; ms += pauseMs, clock.advanceMs(pauseMs)) {
    for (const [at, { asks, keys = 1, cost = 1 }] of groups.entries()) {
      for (; sent[at]! <= (ms * asks) / 1_000; sent[at]! += 1) {
        if (
          !limiter.checkNow({ ...of(`${at}-${sent[at]! % keys}`, cost), plan: `p${at}` })!.allowed
        )
          continue;
        total += cost;
        if (ms >= 5_000) rates[at]! += cost / 10;
      }
    }
    assert.ok(total <= 200 + ms / 10, `${total} units after ${ms} ms`);
  }
  return { rates, warnings: [...warnings] };
}

/** Asserts the rates within `error`. Returns the warnings. */
function assertShares(groups: readonly Tenants[], expected: readonly number[], error = 0.05) {
  const { rates, warnings } = measureShares(groups);
  const isNear = (rate: number, at: number) =>
    Math.abs(rate - expected[at]!) <= error * expected[at]! + 1e-9;
  assert.ok(rates.every(isNear), `${rates.map((rate) => rate.toFixed(1))}, not ${expected}`);
  return warnings;
}

test("a lone key gets the whole rate", () => void assertShares([{ asks: 300 }], [100], 0.01));

test("keys share by weight while one floods at 1,000 times its share", () => {
  const others = [
    { asks: 60, weight: 2 },
    { asks: 60, weight: 3 },
    { asks: 500, weight: 3 },
    { asks: 10, weight: 2 },
  ];
  assertShares([{ asks: 10_000 }, ...others], [10, 20, 30, 30, 10]);
});

test("shares count units, not requests", () => {
  assertShares([{ asks: 500 }, { asks: 50, cost: 10 }], [50, 50]);
});

test("every newcomer is allowed at once beside twenty flooders", () => {
  assertShares(
    [
      { asks: 5, keys: 1_000 },
      { asks: 1_000, keys: 20 },
    ],
    [5, 95],
    0.01,
  );
});

test("a guarantee comes before the shares", () => {
  const warnings = assertShares(
    [
      { asks: 200, guaranteed: "40/s" },
      { asks: 500, keys: 5 },
    ],
    [50, 50],
  );
  assert.deepEqual(warnings, []);
});

test("guarantees hold if they fit the rate, even if new keys flood", () => {
  const crowd = { asks: 1_000, keys: 100_000 };
  assertShares(
    [crowd, { asks: 60, guaranteed: "60/s" }, { asks: 30, keys: 3, guaranteed: "10/s" }],
    [10, 60, 30],
    0.02,
  );
});

test("oversold guarantees take the whole rate, and no more, with a warning", () => {
  const groups = [{ asks: 100 }, { asks: 400, keys: 4, guaranteed: "50/s" }];
  assert.deepEqual(assertShares(groups, [0, 100], 0.01), ["TIDEGATE_OVERSOLD"]);
});

test("weights hold through short pauses of all callers, but not through long ones", () => {
  const groups = [
    { asks: 2_000 },
    { asks: 100 },
    { asks: 100, weight: 2 },
    { asks: 100, weight: 4 },
  ];
  const { rates } = measureShares(groups, 100);
  for (const [at, exact] of [12.5, 12.5, 25, 50].entries())
    assert.ok(Math.abs(rates[at]! / exact - 1) <= 0.05, `${rates}`);
  assert.ok(measureShares(groups, 500).rates[3]! < 40);
});

test("a key is allowed if it has units remaining, or has waited as told", async () => {
  const step = fc.record({
    key: fc.nat(3),
    cost: fc.integer({ min: 1, max: 60 }),
    gapMs: fc.nat(200),
  });
  const plans = {
    p0: [SHARE],
    p1: [fairShare({ weight: 7 })],
    p2: [fairShare({ guaranteed: "7/s" })],
    p3: [SHARE],
  };
  const property = fc.asyncProperty(
    fc.array(step, { maxLength: 60, size: "max" }),
    async (steps) => {
      const { limiter, clock } = createTestLimiter({ api: { limits: [SHARE], plans } });
      for (const { key, cost, gapMs } of steps) {
        const request = { ...of(`${key}`, cost), plan: `p${key}` };
        const { remaining, retryAfterMs, resetAfterMs } = await limiter.check(request);
        assert.equal((await limiter.peek({ ...request, cost: 1 })).allowed, remaining > 0);
        assert.ok(retryAfterMs! <= resetAfterMs);
        clock.advanceMs(retryAfterMs || gapMs);
        if (retryAfterMs) assert.equal((await limiter.check(request)).allowed, true);
      }
    },
  );
  await fc.assert(property, { numRuns: sized(500, 30) });
});

test("a key over its share backs off, but its denial is cached only until the earliest retry", async () => {
  const clock = createManualClock();
  const limits = [fairShare({ capacity: 200, refill: "10/s" })];
  const memory = new InMemory({ clock });
  const store = createSharedStore(clock);
  // As Redis does, it passes on the decision itself.
  store.decide = async (...args) => memory.decide(...args);
  const { limiter } = createTestLimiter({ api: { limits } }, { clock, store: wrapStore(store) });
  while ((await limiter.check(of("ann"))).allowed);
  clock.advanceMs(2_000);
  await settled();
  await limiter.check(of("bob", 20));
  const { retryAfterMs } = await limiter.check(of("ann"));
  assert.equal(retryAfterMs, 500);
  assert.equal((await limiter.check(of("ann"))).source, "cache");
  clock.advanceMs(499);
  assert.equal((await limiter.check(of("ann"))).allowed, true);
});

for (const call of ["settle", "refund"]) {
  test(`after a ${call} of all its units, the same check is allowed again`, () => {
    // Each key has one cost: a smaller one lowers its size, even if it is given back.
    const cost = fc.integer({ min: 1, max: 30 });
    const asks = fc.array(fc.constantFrom("ann", "bob"), { minLength: 40 });
    const property = fc.asyncProperty(
      fc.record({ ann: cost, bob: cost }),
      asks,
      async (costs, keys) => {
        const plans = { ann: [fairShare({ guaranteed: "40/s" })], bob: [SHARE] };
        const { limiter, clock } = createTestLimiter({ api: { limits: [SHARE], plans } });
        for (const key of keys) {
          clock.advanceMs(20);
          const request = { ...of(key, costs[key]), plan: key };
          const reservation = await limiter.reserve(request);
          if (!reservation.allowed) continue;
          await (call === "settle" ? limiter.settle(reservation, 0) : limiter.refund(request));
          assert.equal((await limiter.check(request)).allowed, true);
        }
      },
    );
    return fc.assert(property, { numRuns: sized(500, 50) });
  });
}

test("full memory keeps the common bucket, and idle keys are swept", async () => {
  const clock = createManualClock();
  const store = new InMemory({ clock, maxBytes: 5_000 });
  const { limiter } = createTestLimiter(
    { api: { limits: [SHARE] } },
    { clock, store: wrapStore(store), telemetry: { count() {} } as InternalTelemetry },
  );
  const decisions = await limiter.checkEach(Array.from({ length: 250 }, (_, key) => of(`${key}`)));
  assert.equal(decisions.filter(({ allowed }) => allowed).length, 200);
  clock.advanceMs(86_400_000);
  for (let check = 0; check < 3_000; check += 1) await limiter.check(of("ann"));
  assert.equal(store.size, 1);
});

test("with hybrid, the store decides the requests of a fair share", async () => {
  const clock = createManualClock();
  const policies = { api: { limits: [SHARE, tokenBucket({ capacity: 500, refill: "1/s" })] } };
  const options = {
    clock,
    store: wrapStore(createSharedStore(clock)),
    coordination: "hybrid",
  } as const;
  const [one, other] = [0, 1].map(() => createTestLimiter(policies, options).limiter);
  assert.equal((await one!.check(of("ann", 150))).source, "store");
  assert.equal((await other!.check(of("bob", 51))).retryAfterMs, 10);
});

test("a region has its part of the bucket and of a guarantee", async () => {
  const plans = { vip: [fairShare({ guaranteed: "80/s" })] };
  const clock = createManualClock();
  const { limiter } = createTestLimiter(
    { api: { limits: [SHARE], plans, regions: { eu: 1, us: 3 } } },
    { clock, store: wrapStore(createSharedStore(clock)), region: "eu" },
  );
  const { limit, resetAfterMs } = await limiter.check(of("ann", 30));
  assert.deepEqual([limit, resetAfterMs], [50, 1_200]);
  assert.equal((await limiter.peek({ ...of("vip"), plan: "vip" })).remaining, 10);
});

test("during an outage, the keys of a node share its part of the bucket", async () => {
  const clock = createManualClock();
  const store = createSharedStore(clock);
  const { limiter } = createTestLimiter(
    { api: { limits: [SHARE], onStoreFailure: "share" } },
    { clock, store: wrapStore(store), expectedNodes: 4 },
  );
  store.decide = () => Promise.reject(new TidegateError("STORE_UNAVAILABLE", "Redis is down"));
  const { source, limit } = await limiter.check(of("ann", 45));
  assert.deepEqual([source, limit], ["fallback", 50]);
  assert.equal((await limiter.check(of("bob", 6))).retryAfterMs, 40);
});

test("a plan, an override and a request get the bucket, the unit and the name from the policy", async () => {
  const own = [fairShare({ weight: 4 })];
  const limits = [{ ...SHARE, name: "model", unit: "tokens" }];
  const { limiter } = createTestLimiter({
    api: { limits, plans: { own }, overrides: [{ key: "cy", limits: own }] },
  });
  const cost = { tokens: 10 };
  await limiter.check({ ...of("ann"), cost, plan: "own" });
  await limiter.check({ ...of("bob"), cost, limits: own });
  const { limitName, limit, resetAfterMs } = await limiter.check({ ...of("cy"), cost });
  assert.deepEqual([limitName, limit, resetAfterMs], ["model", 200, 300]);
  await assert.rejects(limiter.check({ ...of("bob"), limits: [fairShare({ capacity: 999 })] }), {
    code: "INVALID_REQUEST",
    field: "limits[0].capacity",
  });
});

const BUCKET = tokenBucket({ capacity: 1, refill: "1/s" });
const REJECTED: readonly [limits: Limit[], plan: Limit[], message: string][] = [
  [
    [fairShare({ refill: "1/s" })],
    [BUCKET],
    "limits[0].capacity must be set in the policy's own limits, got nothing",
  ],
  [
    [SHARE],
    [fairShare({ refill: "200/s" })],
    'plans.pro[0].refill must be left out or "100/s", because all keys share',
  ],
  [
    [SHARE],
    [fairShare({ guaranteed: "101/s" })],
    "plans.pro[0].guaranteed must be at most the refill of 100/s",
  ],
  [
    [BUCKET],
    [SHARE],
    "plans.pro[0] needs a fair share with the same unit in the policy's own limits",
  ],
  [[SHARE], [fairShare({ unit: "tokens" })], "plans.pro[0] needs a fair share with the same unit"],
  [
    [SHARE, { ...SHARE, name: "other" }],
    [BUCKET],
    'api must be limited by one fair share for each unit, got "api-fair-share" and "other"',
  ],
];

for (const [limits, pro, message] of REJECTED) {
  test(`rejects: ${message}`, () => {
    const create = () => createLimiter({ policies: { api: { limits, plans: { pro } } } });
    assert.throws(create, (error: Error) => error.message.includes(message));
  });
}

test("a fair share is described with and without its bucket", () => {
  assert.equal(
    describeLimit(SHARE),
    "burst of 200 shared by all keys, refilled at 100/s, with weight 1",
  );
  const own = fairShare({ weight: 4, guaranteed: "600/m" });
  assert.equal(describeLimit(own), "a fair share, with weight 4 and 10/s guaranteed");
});
