// A grant adds units to the calendar window of one key, for one period: the one that contains its time `at`, or up to
// its `periodEnd`. Its id makes it safe to repeat. The tests start on 30 January 2027, two days before a month ends,
// and most have a quota of 100 a month. They see a grant in the `limit` of a decision.

import assert from "node:assert/strict";
import { test } from "vitest";
import {
  calendarWindow,
  createLimiter,
  type Limit,
  type Limiter,
  manualClock,
  tokenBucket,
} from "../../src/index.ts";

const DAY_MS = 86_400_000;
const quota = calendarWindow({ name: "quota", limit: 100, per: "month" });
const day = { ...quota, name: "daily", per: "day" } as const;
const year = { ...quota, name: "yearly", per: "year" } as const;
const request = { policy: "api", key: "acme" };

/** Creates a limiter whose clock stands at the start of 30 January 2027. */
function setUp(limits: Limit[] = [quota], plans = {}) {
  const clock = manualClock(Date.UTC(2027, 0, 30));
  const limiter: Limiter = createLimiter({ clock, policies: { api: { limits, plans } } });
  const checkLimit = async () => (await limiter.check(request)).limit;
  return { clock, limiter, checkLimit };
}

test("grants add up, and an id grants once, also if it is repeated in the next period", async () => {
  const { clock, limiter, checkLimit } = setUp();
  for (const id of ["a", "b", "a"]) limiter.addGrant(request, { id, units: 5 });
  assert.equal(await checkLimit(), 110);
  assert.throws(
    () => limiter.addGrant(request, { id: "a", units: 6 }),
    /this id has granted 5 units/,
  );

  // On 1 February none of these counts: two belong to January, and one to March.
  clock.advanceMs(2 * DAY_MS);
  limiter.addGrant(request, { id: "saved", units: 5, at: "2027-01-30T00:00Z" });
  limiter.addGrant(request, { id: "a", units: 5 });
  limiter.addGrant(request, { id: "march", units: 7, at: "2027-03-01T00:00Z" });
  assert.equal(await checkLimit(), 100);

  clock.advanceMs(28 * DAY_MS);
  assert.equal(await checkLimit(), 107);
});

test("a grant lies on top of an override, and follows a limit that gets a name", async () => {
  const { limiter, checkLimit } = setUp([calendarWindow({ limit: 10, per: "month" })]);
  limiter.addGrant(request, { id: "a", units: 5 });

  limiter.setPolicy("api", { limits: [quota] });
  assert.equal(await checkLimit(), 105);

  limiter.setOverride("api", "ac*", { limits: [{ ...quota, limit: 200 }] });
  assert.equal(await checkLimit(), 205);
});

test("a grant can be repeated after the key has got a second window", async () => {
  const { limiter, checkLimit } = setUp();
  limiter.addGrant(request, { id: "a", units: 5 });
  limiter.setOverride("api", "acme", {
    limits: [calendarWindow({ name: "day", limit: 900, per: "day" })],
  });

  limiter.addGrant(request, { id: "a", units: 5 });
  assert.equal(await checkLimit(), 105);
});

test("a key keeps the same limits, and so its cached denial, while many others have different grants", {
  tags: "long",
}, () => {
  const { limiter } = setUp();
  // More distinct grants than a cache of 10,000 entries would hold.
  const described = Array.from({ length: 10_010 }, (_, index) => {
    limiter.addGrant({ policy: "api", key: `${index}` }, { id: "a", units: index + 1 });
    return limiter.describe("api", `${index}`);
  });

  assert.equal(limiter.describe("api", "0"), described[0]);
});

test("a grant needs a limit if any plan has several windows, whichever plan the key has", async () => {
  const { clock, limiter } = setUp([day], { free: [day], paid: [day, quota] });
  for (const plan of [undefined, "free", "paid"]) {
    assert.throws(() => limiter.addGrant({ ...request, plan }, { id: "a", units: 5_000 }), {
      field: "limit",
      message: /daily or quota.*name the one to raise/,
    });
  }

  limiter.addGrant(request, { id: "a", units: 5_000, limit: "quota" });
  clock.advanceMs(DAY_MS);
  const { limits } = await limiter.usage({ ...request, plan: "paid" });
  assert.partialDeepStrictEqual(limits, [{ limit: 100 }, { limit: 5_100 }]);
});

test("an expired grant can be added again, although the plans have changed since", async () => {
  const { limiter } = setUp([day, quota]);
  const ofYearlyPlan = { at: "2026-02-01T00:00Z", periodEnd: "2027-01-15T00:00Z" };

  limiter.addGrant(request, { id: "a", units: 5, ...ofYearlyPlan });
  const { limits } = await limiter.usage(request);
  assert.partialDeepStrictEqual(limits, [{ limit: 100 }, { limit: 100 }]);
});

test("after a change of the policy, a grant raises only a limit that replaces its monthly quota", () => {
  const { limiter } = setUp([quota, day]);
  limiter.addGrant(request, { id: "a", units: 5, limit: "quota" });
  const sizesAfterChangeTo = (limits: Limit[]) => {
    limiter.setPolicy("api", { limits });
    limiter.addGrant(request, { id: "a", units: 5, limit: "quota" });
    return limiter.describe("api", "acme").limits.map(({ limit }) => limit);
  };

  assert.deepEqual(sizesAfterChangeTo([year, day]), [105, 100]);
  assert.deepEqual(sizesAfterChangeTo([day]), [100], "the daily limit was there before");
  assert.deepEqual(
    sizesAfterChangeTo([{ ...quota, unit: "images" }]),
    [100],
    "it counts another unit",
  );
});

test("a grant starts a job that waits for the next month", async () => {
  const { limiter } = setUp();
  await limiter.check({ ...request, cost: 100 });
  const job = limiter.schedule(request);
  // Let the job be denied and start to wait.
  await new Promise(setImmediate);

  limiter.addGrant(request, { id: "a", units: 1 });
  assert.equal((await job).allowed, true);
});

test("a wrong grant is rejected with its field", () => {
  const burst = tokenBucket({ name: "burst", capacity: 5, refill: "1/s" });
  const { limiter } = setUp([burst, quota, { ...quota, name: "day", per: "day" }]);

  for (const [wrong, expected] of [
    [{ limit: undefined }, /limit must be a calendar window: quota or day/],
    [{ limit: "burst" }, /use an override/],
    [{ units: 0 }, /units must be/],
    [{ id: "" }, /id must be/],
    [{ at: 1_800_000_000 }, /multiply seconds/],
    [{ periodEnd: "2027-01-29T00:00Z" }, /periodEnd must be after the time of the grant/],
    [{ until: "2027-01-31T00:00Z" }, /until is not an option.*one period.*periodEnd/],
    [{ at: "today" }, /at must be/],
  ] as const) {
    assert.throws(
      () => limiter.addGrant(request, { id: "a", units: 1, limit: "day", ...wrong }),
      expected,
    );
  }
  assert.equal(limiter.deleteGrant(request, "a"), false);
});
