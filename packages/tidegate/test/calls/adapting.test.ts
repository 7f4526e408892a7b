// Adaptive limits: how answers move them, and how they combine with other features.

import assert from "node:assert/strict";
import { test } from "node:test";
import {
  adaptive,
  type CheckRequest,
  fixedWindow,
  leakyBucket,
  outcomeOfError,
  type PolicyOptions,
  type SettleOptions,
  type Warning,
} from "tidegate";
import { type Adaptation, wrapStore } from "tidegate/internal";
import { partsOf } from "../../src/ports/parts.ts";
import { createManualClock } from "../support/manual-clock.ts";
import { createSharedStore } from "../support/shared-store.ts";
import { createTestLimiter } from "../support/test-limiter.ts";

const normal = { policy: "api", key: "backend" };
const high = { ...normal, priority: "high" } as const;
const LIMIT = adaptive({ target: "60ms", name: "load" });
const HOURLY = fixedWindow({ limit: 1_000, window: "1h", name: "hourly" });

function create(policy: Partial<PolicyOptions> = {}) {
  const clock = createManualClock();
  const store = policy.coordination && createSharedStore(clock);
  const warnings: Warning[] = [];
  const steps: Adaptation[] = [];
  const telemetry = {
    onWarning: (warning: Warning) => void warnings.push(warning),
    adapted: (_policy: string, _key: string, step: Adaptation) => void steps.push(step),
  };
  const own = createTestLimiter(
    { api: { limits: [LIMIT], ...policy } },
    { clock, store: store && wrapStore(store), telemetry },
  );
  const { limiter, timer } = own;
  /** Runs one request that takes `ms`, and returns the new limit. */
  const answer = async (ms: number, options?: SettleOptions, request: CheckRequest = normal) => {
    await timer.advanceMs((await limiter.peek(request)).retryAfterMs!);
    const held = await limiter.reserve(request);
    await timer.advanceMs(ms);
    await limiter.settle(held, undefined, options);
    return steps.at(-1)![request.priority ?? "normal"];
  };
  const allowed = async (request: CheckRequest, count = 20) => {
    const all = await Promise.all(Array.from({ length: count }, () => limiter.reserve(request)));
    return all.filter(({ allowed }) => allowed).length;
  };
  return {
    ...own,
    store,
    steps,
    warnings,
    answer,
    allowed,
    codes: () => warnings.map(({ code }) => code),
  };
}

const OVERLOAD = { outcome: "overload" } as const;

for (const [name, ms, options, request, expected] of [
  ["a fast success raises the limit", 30, {}, normal, 8 + 1 / 16],
  ["a slow success lowers it", 120, {}, normal, 8 - 1 / 8],
  ["one very slow answer lowers it only a little", 9_000, {}, normal, 8 - 1 / 4],
  ["overload lowers it, however fast", 1, OVERLOAD, normal, 6],
  ["another fast end leaves it", 1, { outcome: "other" }, normal, 8],
  ["another slow end lowers it", 120, { outcome: "other" }, normal, 8 - 1 / 8],
  ["latencyMs replaces the measured time", 9_000, { latencyMs: 30 }, normal, 8 + 1 / 16],
  ["latencyMs may be 0", 9_000, { latencyMs: 0 }, normal, 8 + 1 / 8],
  ["high priority has a higher target and gain", 45, {}, high, 8 + 1 / 4],
] as const) {
  test(name, async () => assert.equal(await create().answer(ms, options, request), expected));
}

for (const [name, options, request] of [
  ["overload", OVERLOAD, normal],
  ["slow answers with high priority", { latencyMs: 9_000 }, high],
] as const) {
  test(`trap 49: the calls in flight share one decrease for ${name}, and a later call causes the next`, async () => {
    const { limiter, steps, answer } = create();
    const held = await Promise.all(Array.from({ length: 8 }, () => limiter.reserve(request)));
    for (const one of held) await limiter.settle(one, undefined, options);
    assert.equal(steps.at(-1)![request === high ? "high" : "normal"], 6);
    assert.equal(await answer(1, OVERLOAD, request), 4);
  });
}

test("trap 49: a large limit loses a quarter if all its calls fail at once", async () => {
  const { limiter, steps } = create();
  const round = async (options: SettleOptions) => {
    const all = await Promise.all(Array.from({ length: 40 }, () => limiter.reserve(normal)));
    for (const one of all) if (one.allowed) await limiter.settle(one, undefined, options);
    return steps.at(-1)!.normal;
  };
  let before = 0;
  while (before < 40) before = await round({});
  assert.equal(await round(OVERLOAD), 0.75 * before);
});

test("trap 49: after a series of overloads, fast answers undo all but the first decrease quickly", async () => {
  const { answer } = create();
  for (let count = 0; count < 5; count += 1) await answer(1, OVERLOAD);
  const limits = [];
  for (let count = 0; count < 7; count += 1) limits.push(await answer(0));
  assert.deepEqual(limits, [1.5, 2.5, 3.5, 4.5, 5.5, 6, 6 + 1 / 8]);
});

test("an overload during a recovery ends it", async () => {
  const { answer } = create();
  for (let count = 0; count < 3; count += 1) await answer(1, OVERLOAD);
  assert.deepEqual([await answer(0), await answer(1, OVERLOAD), await answer(0)], [3, 1.5, 1.625]);
});

test("each priority has its own slots, and a request takes one whatever it costs", async () => {
  const { answer, allowed: passed, limiter } = create();
  await answer(1, OVERLOAD);
  assert.equal(await passed({ ...normal, cost: 5_000 }), 6);
  assert.equal(await passed(high), 8);
  const { allowed, limit, remaining, retryAfterMs, limits } = await limiter.peek(normal);
  assert.deepEqual([allowed, limit, remaining, retryAfterMs], [false, 6, 0, 60]);
  assert.deepEqual([limits[0]!.limit, (await limiter.peek(high)).limits[0]!.limit], [6, 8]);
});

test("below one request, normal priority pauses, and high priority keeps one slot", async () => {
  const { answer, limiter, allowed } = create();
  for (let count = 0; count < 12; count += 1) await answer(1, OVERLOAD, high);
  for (let count = 0; count < 12; count += 1) await answer(1, OVERLOAD);
  assert.equal((await limiter.peek(normal)).retryAfterMs, 19 * 60);
  assert.equal(await allowed(high), 1);
});

test("floor and max bound the limit, and an unused limit does not grow", async () => {
  const bounded = create({ limits: [adaptive({ target: "60ms", floor: 3, max: 5 })] });
  assert.equal(await bounded.answer(1), 5);
  for (let count = 0; count < 4; count += 1) await bounded.answer(1, OVERLOAD);
  assert.equal(await bounded.allowed(normal), 3);
  const idle = create();
  for (let count = 0; count < 50; count += 1) await idle.answer(0);
  assert.equal(idle.steps.at(-1)!.normal, 10);
});

test("a limit survives idle time, other keys, a reload and a clock step, and then expires", async () => {
  const { answer, limiter, clock } = create();
  await answer(1, OVERLOAD);
  clock.advanceMs(299_000);
  for (let key = 0; key < 50; key += 1) await limiter.reserve({ ...normal, key: `k${key}` });
  limiter.setPolicy("api", { limits: [HOURLY, adaptive({ target: "80ms" })] });
  clock.setUs(clock.now() - 3_600_000_000);
  assert.equal((await limiter.peek(normal)).limits[1]!.limit, 6);
  clock.advanceMs(1_000);
  assert.equal((await limiter.peek(normal)).limits[1]!.limit, 8);
});

test("permits that another node was asked to settle are reported, expire, and lower nothing", async () => {
  const [first, second] = [create(), create()];
  for (let count = 0; count < 8; count += 1) {
    const { settled } = await second.limiter.settle(await first.limiter.reserve(normal));
    assert.equal(settled, false);
  }
  assert.deepEqual(second.codes(), ["TIDEGATE_PERMIT_NOT_HERE"]);
  assert.equal(await first.allowed(normal), 0);
  first.clock.advanceMs(10_000);
  assert.equal(await first.allowed(normal), 8);
});

for (const coordination of ["central", "hybrid"] as const) {
  test(`${coordination}: the adaptive limit counts in memory, also while the store is down`, async () => {
    const { answer, allowed, limiter, store, steps, codes, timer } = create({
      coordination,
      limits: [HOURLY, LIMIT],
    });
    assert.equal(await answer(1, OVERLOAD), 6);
    const held = await limiter.reserve(normal);
    store!.endings.push("lost");
    assert.equal((await limiter.settle(held, 1, OVERLOAD)).pending, true);
    await timer.advanceMs(2_000);
    assert.deepEqual([steps.length, codes()], [2, ["TIDEGATE_STORE_FAILED"]]);
    assert.equal(await allowed(normal), 4);
    assert.equal((await limiter.peek(normal)).limits[0]!.remaining, 1_000 - 6);
    store!.endings.push(...Array<"lost">(50).fill("lost"));
    assert.equal(await allowed(high), 8);
    assert.ok(store!.works.flatMap(partsOf).every(({ policy }) => !policy.isAdaptive));
  });
}

test("a denial by another limit holds no slot and moves nothing", async () => {
  const limits = [fixedWindow({ limit: 1, window: "1h" }), LIMIT];
  const { allowed, limiter, steps } = create({ coordination: "central", limits });
  assert.equal(await allowed(normal, 5), 1);
  assert.deepEqual([(await limiter.peek(normal)).limits[1]!.remaining, steps], [7, []]);
});

test("shed load does not reach the store", async () => {
  const { allowed, store } = create({ coordination: "central", limits: [HOURLY, LIMIT] });
  assert.equal(await allowed(normal, 20), 8);
  assert.equal(store!.works.length, 8);
});

test("a reset on another node ends a block", async () => {
  const { limiter, store, clock, timer } = create({
    coordination: "central",
    limits: [HOURLY, LIMIT],
  });
  const other = createTestLimiter(
    { api: { limits: [HOURLY, LIMIT] } },
    { clock, store: store && wrapStore(store) },
  );
  await limiter.block(normal, "1h");
  assert.equal((await limiter.reserve(normal)).allowed, false);
  await other.limiter.reset(normal);
  await timer.advanceMs(2_000);
  assert.equal((await limiter.reserve(normal)).allowed, true);
});

test("the wait for a turn is no latency", async () => {
  const { limiter, timer, steps } = create({
    limits: [leakyBucket({ rate: "1/s", queue: 5 }), LIMIT],
  });
  const work = () => new Promise<void>((resolve) => timer.after(30, resolve));
  const calls = [1, 2, 3].map(() => limiter.schedule(normal, work));
  await timer.advanceMs(5_000);
  await Promise.all(calls);
  assert.deepEqual(
    steps.map((step) => step.normal),
    [8 + 1 / 16, 8 + 2 / 16, 8 + 3 / 16],
  );
});

test("schedule reports the outcome of an error or a response", async () => {
  const limitAfter = async (work: () => unknown) => {
    const { limiter, steps } = create();
    await limiter.schedule(normal, work).catch(() => undefined);
    return steps[0]!.normal;
  };
  assert.equal(await limitAfter(() => ({ status: 503 })), 8 + 1 / 8, "no response");
  assert.equal(await limitAfter(() => new Response(null, { status: 503 })), 6);
  assert.equal(await limitAfter(() => new Response(null, { status: 500 })), 8);
  assert.equal(await limitAfter(() => Promise.reject(new DOMException("", "TimeoutError"))), 6);
  assert.equal(await limitAfter(() => Promise.reject(new Error("no such user"))), 8);
});

test("only timeouts, 429, 503, 504, 529 and their gRPC twins are overload", () => {
  class APIConnectionTimeoutError extends Error {}
  const overload = [
    { status: 429 },
    { statusCode: 503 },
    { status: 529 },
    { response: { status: 504 } },
    { code: 14, details: "" },
    new TypeError("fetch failed", { cause: { code: "UND_ERR_HEADERS_TIMEOUT" } }),
    { code: "ETIMEDOUT" },
    new APIConnectionTimeoutError(),
  ];
  const other = [
    undefined,
    "text",
    { status: 500 },
    { code: 5, details: "" },
    { code: "ECONNREFUSED" },
    new DOMException("", "NotFoundError"),
    new DOMException("", "AbortError"),
    Object.create(null),
  ];
  for (const error of overload) assert.equal(outcomeOfError(error), "overload");
  for (const error of other) assert.equal(outcomeOfError(error), "other");
});

test("in schedule, high priority does not wait behind normal priority", async () => {
  const { limiter, allowed, timer } = create();
  await allowed(normal);
  const waiting = limiter.schedule(normal, undefined, { maxWait: "1s" });
  await timer.advanceMs(1);
  assert.equal((await limiter.schedule(high, undefined, { maxWait: 0 })).allowed, true);
  await timer.advanceMs(1_000);
  assert.equal((await waiting).allowed, false);
});

test("an override replaces the adaptive limit", async () => {
  const overrides = [{ key: "small", limits: [adaptive({ target: "1s", max: 2, name: "own" })] }];
  const { allowed } = create({ overrides });
  assert.equal(await allowed({ ...normal, key: "small" }), 2);
});

test("a priority without an adaptive limit, and a check with one, are reported", async () => {
  const plain = create({ limits: [HOURLY] });
  await plain.limiter.check(high);
  assert.deepEqual(plain.codes(), ["TIDEGATE_NO_PRIORITY"]);
  const mixed = create({ limits: [HOURLY, LIMIT] });
  await mixed.limiter.check(high);
  assert.deepEqual(mixed.codes(), ["TIDEGATE_NO_PERMIT_HELD"]);
});

test("invalid options and values name their field", async () => {
  const { limiter } = create();
  const held = await limiter.reserve(normal);
  await assert.rejects(limiter.reserve({ ...normal, priority: "low" as never }), {
    field: "priority",
  });
  await assert.rejects(limiter.settle(held, 1, { outcome: "ok" as never }), { field: "outcome" });
  await assert.rejects(limiter.settle(held, 1, { latencyMs: Number.NaN }), { field: "latencyMs" });
  assert.throws(() => adaptive({ target: "1s", floor: 5, max: 4 }), { field: "floor" });
  assert.throws(() => adaptive({ target: "1s", ttl: "2s" }), { field: "ttl" });
  assert.throws(
    () => create({ limits: [LIMIT, adaptive({ target: "1s" })] }),
    /one adaptive limit at most/,
  );
});
