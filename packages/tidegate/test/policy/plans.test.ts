// A request may choose other limits than its policy's: by the name of a plan, or as a list. An override lies on top of
// either. Limits of the same name share one count, so a change of plan keeps the units in use. The clock stands still
// here, so nothing refills.

import assert from "node:assert/strict";
import {
  concurrency,
  fixedWindow,
  type KeyRequest,
  type OverrideOptions,
  tokenBucket,
} from "tidegate";
import { wrapStore } from "tidegate/internal";
import { writtenLimits } from "tidegate/internal/options";
import { test } from "vitest";
import { createManualClock } from "../support/manual-clock.ts";
import { createSharedStore } from "../support/shared-store.ts";
import { createTestLimiter } from "../support/test-limiter.ts";

const ann = { policy: "api", key: "ann" };
const burst = (capacity: number) => tokenBucket({ name: "burst", capacity, refill: "10/s" });
const daily = (limit: number) => fixedWindow({ name: "daily", limit, window: "1d" });
const API = { limits: [daily(1_000), burst(300)], plans: { pro: [burst(400), daily(5_000)] } };

/** Creates a limiter. `remainingOf` describes each limit of a key as "NAME REMAINING/LIMIT". */
function createApi(overrides: OverrideOptions[] = []) {
  const setup = createTestLimiter({ api: { ...API, overrides } });
  const remainingOf = async (request: KeyRequest = ann) =>
    (await setup.limiter.usage(request)).limits
      .map(({ name, remaining, limit }) => `${name} ${remaining}/${limit}`)
      .join(", ");
  return { ...setup, remainingOf };
}

test("an upgrade keeps the count, and usage shows the plan of the last charge", async () => {
  const { limiter, remainingOf } = createApi();
  await limiter.check({ ...ann, cost: 200 });

  await limiter.check({ ...ann, plan: "pro" });
  assert.equal(await remainingOf(), "burst 199/400, daily 4799/5000");
  assert.equal((await limiter.usage(ann)).plan, "pro");

  // This 202nd unit is not charged to "burst", so that count is one behind from now on.
  await limiter.check({ ...ann, limits: [daily(300)] });
  assert.equal(await remainingOf(), "daily 98/300");

  await limiter.check(ann);
  assert.equal(await remainingOf(), "daily 797/1000, burst 98/300");
});

test("usage falls back to the policy's limits if the plan is gone", async () => {
  const { limiter, remainingOf } = createApi();
  await limiter.check({ ...ann, plan: "pro" });
  limiter.setPolicy("api", { limits: API.limits });
  assert.equal(await remainingOf(), "daily 999/1000, burst 299/300");
});

test("an override replaces the limits that it names, and used units still count after it is removed", async () => {
  // The key takes 200 units before the override, and 1 under it.
  const table: { override: Omit<OverrideOptions, "key">; expected: string; dailyUsed?: number }[] =
    [
      { override: { limits: [burst(500)] }, expected: "daily 799/1000, burst 299/500" },
      { override: { limits: [daily(2_000)] }, expected: "daily 1799/2000, burst 99/300" },
      { override: { limits: [burst(500)], only: true }, expected: "burst 299/500", dailyUsed: 200 },
      {
        override: { limits: [concurrency({ name: "jobs", limit: 2, ttl: "1m" })] },
        expected: "daily 799/1000, burst 99/300, jobs 2/2",
      },
      { override: { plan: "pro" }, expected: "burst 199/400, daily 4799/5000" },
      {
        override: { plan: "pro", limits: [daily(9_000)] },
        expected: "burst 199/400, daily 8799/9000",
      },
    ];
  for (const { override, expected, dailyUsed = 200 + 1 } of table) {
    const { limiter, remainingOf } = createApi();
    await limiter.check({ ...ann, cost: 200 });

    limiter.setPolicy("api", { ...API, overrides: [{ key: "ann", ...override }] });
    await limiter.check(ann);
    assert.equal(await remainingOf(), expected);

    limiter.setPolicy("api", API);
    assert.match(await remainingOf(), new RegExp(`^daily ${1_000 - dailyUsed}/1000`));
  }
});

test("writtenLimits() lays an override over the policy's limits", () => {
  assert.deepEqual(writtenLimits("api", API, {}, { limits: [burst(500)] }), [
    daily(1_000),
    burst(500),
  ]);
});

test("an override's limits lie over the request's plan; its plan replaces that", async () => {
  const { remainingOf } = createApi([
    { key: "ann", limits: [daily(7)] },
    { key: "bob", plan: "pro" },
  ]);
  assert.equal(await remainingOf({ ...ann, plan: "pro" }), "burst 400/400, daily 7/7");
  assert.equal(await remainingOf({ ...ann, limits: [burst(9)] }), "burst 9/9, daily 7/7");
  assert.equal(
    await remainingOf({ ...ann, key: "bob", limits: [burst(9)] }),
    "burst 400/400, daily 5000/5000",
  );
});

test("a reservation keeps its limits, permits included", async () => {
  const { limiter, remainingOf } = createApi();
  const request = {
    ...ann,
    cost: 5,
    limits: [daily(10), concurrency({ name: "slots", limit: 5, ttl: "1m" })],
  };
  const reservation = await limiter.reserve(request);
  assert.equal(await remainingOf(), "daily 5/10, slots 0/5");

  await limiter.settle(reservation, 2);
  assert.equal(await remainingOf(), "daily 8/10, slots 5/5");
});

test("a check under nothing but permits charges nothing, so usage keeps the earlier plan", async () => {
  const { limiter } = createTestLimiter({ api: API }, { telemetry: { onWarning() {} } });
  await limiter.check({ ...ann, plan: "pro" });
  // Such a check is rejected, unless the policy has changed.
  limiter.setPolicy("api", API);
  await limiter.check({ ...ann, limits: [concurrency({ limit: 5, ttl: "1m" })] });
  assert.equal((await limiter.usage(ann)).plan, "pro");
});

test("equal lists of limits are compiled once", () => {
  const { limiter } = createApi();
  const describe = () => limiter.describe("api", "ann", { limits: [daily(5)] });
  assert.equal(describe(), describe());
});

test("wrong plans and limits name their field", async () => {
  const { limiter } = createApi();
  const table: [choice: object, message: RegExp][] = [
    [{ plan: "prp" }, /^plan must be pro, got "prp"/],
    [{ plan: "constructor" }, /^plan must be pro/],
    [{ plan: "pro", limits: [daily(1)] }, /^plan must be left out if the request has limits/],
    [{ limits: [{ ...daily(1), limit: -2 }] }, /^limits\[0\]\.limit must be/],
    [{ limits: "many" }, /^limits must be a list/],
    [{ limits: null }, /^limits must be a list/],
    [{ limits: () => [] }, /^limits must be a list/],
  ];
  for (const [choice, message] of table) {
    await assert.rejects(limiter.check({ ...ann, ...choice }), {
      code: "INVALID_REQUEST",
      message,
    });
  }
});

test("a list rejects two plans for one key", async () => {
  const { limiter } = createApi();
  await assert.rejects(limiter.check([ann, { ...ann, plan: "pro" }]), {
    field: "requests[1].limits",
  });
});

test("wrong plans in a policy or an override are rejected", () => {
  const { limiter } = createApi();

  assert.throws(
    () => limiter.setPolicy("api", { plans: API.plans } as never),
    /limits must be set as well as plans/,
  );
  assert.throws(() => createApi([{ key: "ann", plan: "gold" }]), {
    field: "policies.api.overrides[0].plan",
  });
  assert.throws(() => createApi([{ key: "ann", plan: "pro", only: true }]), {
    field: "policies.api.overrides[0].only",
  });
  assert.throws(() => limiter.setPolicy("api", { ...API, plans: { "a b": API.limits } }), {
    code: "INVALID_OPTION",
  });
});

test("usage shows the same plan on each node", async () => {
  const permits = concurrency({ name: "load", limit: 5, ttl: "1m" });
  const plans = { pro: [daily(5_000), permits], free: [daily(10), permits] };
  const api = { limits: [daily(1_000), permits], plans, coordination: "central" } as const;
  for (const plan of [undefined, "free"]) {
    const clock = createManualClock();
    const options = { clock, store: wrapStore(createSharedStore(clock)) };
    const nodes = [0, 1].map(() => createTestLimiter({ api }, options).limiter);

    await nodes[0]!.reserve({ ...ann, plan: "pro" });
    await nodes[1]!.reserve({ ...ann, plan });
    for (const node of nodes) assert.equal((await node.usage(ann)).plan, plan);
  }
});

test("usage shows the plan of a reservation that takes both tokens and a permit", async () => {
  const permits = concurrency({ name: "load", limit: 5, ttl: "1m" });
  const plans = { pro: [{ ...daily(10), unit: "tokens" }, permits] };
  const clock = createManualClock();
  const { limiter } = createTestLimiter(
    { api: { limits: [daily(1_000), permits], plans, coordination: "central" } },
    { clock, store: wrapStore(createSharedStore(clock)) },
  );
  await limiter.reserve({ ...ann, plan: "pro", cost: { tokens: 1 } });
  assert.equal((await limiter.usage(ann)).plan, "pro");
});
