// Three flags of a decision warn without denying. `soft` is set if the request exceeds a soft limit. `nearLimit` is set
// once a share of any limit is used. `shadow` is set if a policy in shadow mode, which allows everything, would have
// denied. Each test has a limiter in memory on a manual clock.

import assert from "node:assert/strict";
import {
  fixedWindow,
  type Limit,
  leakyBucket,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { test } from "vitest";
import { createTestLimiter } from "../support/test-limiter.ts";

const request = { policy: "api", key: "a" };

test("a soft limit flags the excess, and never denies", async () => {
  const soft: Limit[] = [
    fixedWindow({ limit: 5, window: "1h", soft: true }),
    slidingWindow({ limit: 5, window: "1h", soft: true }),
    slidingLog({ limit: 5, window: "1h", soft: true }),
    tokenBucket({ capacity: 5, refill: "5/h", soft: true }),
  ];
  for (const limit of soft) {
    const { limiter } = createTestLimiter({ api: { limits: [limit] } });
    const table = [
      { cost: 3, flagged: false, remaining: 2 },
      { cost: 3, flagged: true, remaining: 0 },
      { cost: 1, flagged: true, remaining: 0 },
      { cost: 0, flagged: false, remaining: 0 },
      { cost: 1_000, flagged: true, remaining: 0 },
    ];

    for (const { cost, flagged, remaining } of table) {
      const decision = await limiter.check({ ...request, cost });
      assert.partialDeepStrictEqual(
        decision,
        { allowed: true, soft: flagged, remaining, retryAfterMs: 0 },
        `${limit.algorithm}, ${cost}`,
      );
    }
    assert.equal((await limiter.peek(request)).soft, true, "a peek flags too");
  }
});

test("if a hard limit denies, the soft limits beside it take and flag nothing", async () => {
  const limits = [
    fixedWindow({ limit: 4, window: "1h", soft: true, name: "plan" }),
    fixedWindow({ limit: 8, window: "1h", name: "hard" }),
  ];
  const { limiter } = createTestLimiter({ api: { limits } });
  const check = async (cost: number) => {
    const { allowed, soft, limitName, remaining } = await limiter.check({ ...request, cost });
    return { allowed, soft, limitName, remaining };
  };

  assert.deepEqual(await check(4), { allowed: true, soft: false, limitName: "plan", remaining: 0 });
  assert.deepEqual(await check(3), { allowed: true, soft: true, limitName: "plan", remaining: 0 });
  assert.deepEqual(await check(2), {
    allowed: false,
    soft: false,
    limitName: "hard",
    remaining: 1,
  });
  assert.deepEqual(await check(9), {
    allowed: false,
    soft: false,
    limitName: "hard",
    remaining: 1,
  });
  assert.deepEqual(await check(1), { allowed: true, soft: true, limitName: "plan", remaining: 0 });
});

test("a leaky bucket in shadow mode reports denials that the real one would not make", async () => {
  for (const shadow of [false, true]) {
    const limits = [leakyBucket({ rate: "10/s", queue: 2 })];
    const { limiter, clock } = createTestLimiter({ api: { limits, shadow } });

    let denials = 0;
    for (let time = 0; time < 10; time += 1) {
      const decision = await limiter.check(request);
      if (decision.shadow || !decision.allowed) denials += 1;
      clock.advanceMs(decision.delayMs);
    }
    // A caller that obeys the delays never fills the queue. Shadow mode gives no delays, so only three of ten fit: one
    // that leaves, and two that wait.
    assert.equal(denials, shadow ? 7 : 0);
  }
});

test("an excess over a soft bucket is not refunded to it", async () => {
  const limits = [
    tokenBucket({ capacity: 10, refill: "10/h", soft: true, name: "plan" }),
    fixedWindow({ limit: 1_000, window: "1h", name: "hard" }),
  ];
  const { limiter } = createTestLimiter({ api: { limits } });
  const remainingUnits = async () => (await limiter.peek({ ...request, cost: 0 })).remaining;

  await limiter.check({ ...request, cost: 8 });
  const partlyBeyond = await limiter.reserve({ ...request, cost: 50 });
  const whollyBeyond = await limiter.reserve({ ...request, cost: 50 });
  assert.equal(partlyBeyond.soft, true);
  assert.equal(whollyBeyond.soft, true);
  assert.equal(await remainingUnits(), 0);

  await limiter.settle(whollyBeyond, 10);
  assert.equal(await remainingUnits(), 0, "it took none of it");

  await limiter.settle(partlyBeyond, 1);
  assert.equal(await remainingUnits(), 1, "it took 2, of which 1 was needed");

  const underestimated = await limiter.reserve({ ...request, cost: 1 });
  const settlement = await limiter.settle(underestimated, 900);
  assert.partialDeepStrictEqual(settlement, { limitName: "plan", remaining: 0 });

  // `remaining` stops at 0, so raise the capacity by 2 to see whether the charge of 900 left a debt.
  await limiter.settle(await limiter.reserve({ ...request, cost: 0 }), 0);
  limiter.setPolicy("api", { limits: [tokenBucket({ capacity: 12, refill: "10/h" }), limits[1]!] });
  assert.equal(await remainingUnits(), 2, "it is in no debt");
});

test("nearLimit is set from four fifths of a limit, or from the policy's share", async () => {
  const table: [nearLimit: string | number | undefined, limit: number, flaggedFrom: number][] = [
    [undefined, 10, 8],
    [undefined, 1, 1],
    [undefined, 4, 4],
    ["80%", 10, 8],
    ["50 %", 10, 5],
    [0.5, 9, 5],
    [1, 10, 10],
    [0.01, 10, 1],
    [0.7, 10, 7],
    [0.3, 10, 3],
  ];
  for (const [nearLimit, limit, flaggedFrom] of table) {
    const limits = [fixedWindow({ limit, window: "1h" })];
    const settings = nearLimit === undefined ? {} : { nearLimit };
    const { limiter } = createTestLimiter({ api: { limits, ...settings } });

    const flags: boolean[] = [];
    for (let used = 1; used <= limit; used += 1)
      flags.push((await limiter.check(request)).nearLimit);

    const expected = flags.map((_flag, index) => index + 1 >= flaggedFrom);
    assert.deepEqual(flags, expected, `${nearLimit} of ${limit}`);
    assert.equal((await limiter.check(request)).nearLimit, true, "denied");
  }
});

test("nearLimit considers all limits, not only the one that decided", async () => {
  const limits = [
    fixedWindow({ limit: 1_000, window: "1h", name: "large" }),
    fixedWindow({ limit: 10, window: "1m", name: "small" }),
  ];
  const { limiter, clock } = createTestLimiter({ api: { limits, nearLimit: "90%" } });

  for (let minute = 0; minute < 30; minute += 1) {
    const { nearLimit } = await limiter.check({ ...request, cost: minute < 29 ? 1 : 9 });
    assert.equal(nearLimit, minute === 29);
    clock.advanceMs(60_000);
  }

  // The hour has 29 + 9 units in use. That is near a limit of 40, while the minute is unused again.
  limiter.setPolicy("api", {
    limits: [fixedWindow({ limit: 40, window: "1h", name: "large" }), limits[1]!],
    nearLimit: "90%",
  });
  const status = await limiter.peek({ ...request, cost: 0 });
  assert.partialDeepStrictEqual(status, { limitName: "large", nearLimit: true }, "38 of 40");
});

test("invalid flags are rejected by name", () => {
  const limits = [fixedWindow({ limit: 1, window: "1h" })];
  const table: [settings: object, field: string][] = [
    [{ nearLimit: 0 }, "policies.api.nearLimit"],
    [{ nearLimit: 1.1 }, "policies.api.nearLimit"],
    [{ nearLimit: "80" }, "policies.api.nearLimit"],
    [{ nearLimit: "180%" }, "policies.api.nearLimit"],
    [{ nearLimit: Number.NaN }, "policies.api.nearLimit"],
    [{ shadow: "yes" }, "policies.api.shadow"],
    [{ idTtl: "2d" }, "policies.api.idTtl"],
    [{ idTtl: 0 }, "policies.api.idTtl"],
  ];

  for (const [settings, field] of table) {
    const options = { api: { limits, ...settings } };
    assert.throws(() => createTestLimiter(options), { code: "INVALID_OPTION", field });
  }

  assert.throws(() => fixedWindow({ limit: 1, window: "1h", soft: 1 as never }), { field: "soft" });
  assert.throws(() => leakyBucket({ rate: "1/s", queue: 1, soft: true } as never), {
    message: /unknown option "soft" of leakyBucket/,
  });
});

test("a shadow policy decides, counts and reports, and always allows", async () => {
  const limits = [fixedWindow({ limit: 3, window: "1h" })];
  const { limiter, told: reported } = createTestLimiter({ api: { limits, shadow: true } });
  const fits = { allowed: true, shadow: false, retryAfterMs: 0 };
  const wouldDeny = { allowed: true, shadow: true, retryAfterMs: 0 };

  assert.partialDeepStrictEqual(await limiter.check({ ...request, cost: 2 }), fits);
  assert.partialDeepStrictEqual(
    await limiter.check({ ...request, cost: 2 }),
    { ...wouldDeny, remaining: 1, limitName: "api" },
    "nothing was taken",
  );
  assert.partialDeepStrictEqual(await limiter.check({ ...request, cost: 4 }), wouldDeny);
  assert.partialDeepStrictEqual(await limiter.peek({ ...request, cost: 2 }), wouldDeny);
  assert.partialDeepStrictEqual(await limiter.check({ ...request, cost: 1 }), fits);
  assert.deepEqual(
    reported.map(({ shadow }) => shadow),
    [false, true, true, false],
  );

  const reservation = await limiter.reserve({ ...request, cost: 5 });
  assert.partialDeepStrictEqual(reservation, wouldDeny);
  const settlement = await limiter.settle(reservation, 1);
  assert.equal(settlement.settled, false, "it reserved nothing");
});

test("a shadow queue delays no request, and reports those that it would deny", async () => {
  const limits = [leakyBucket({ rate: "1/s", queue: 1 })];
  const { limiter } = createTestLimiter({ api: { limits, shadow: true } });

  for (const shadow of [false, false, true, true]) {
    assert.partialDeepStrictEqual(await limiter.check(request), { delayMs: 0, shadow });
  }
});
