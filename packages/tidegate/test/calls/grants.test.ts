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
const request = { policy: "api", key: "acme" };

/** Creates a limiter whose clock stands at the start of 30 January 2027. */
function setUp(limits: Limit[] = [quota], plans = {}) {
  const clock = manualClock(Date.UTC(2027, 0, 30));
  const limiter: Limiter = createLimiter({ clock, policies: { api: { limits, plans } } });
  const checkLimit = async (fields = {}) => (await limiter.check({ ...request, ...fields })).limit;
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

const day = { ...quota, name: "daily", per: "day" } as const;
const year = { ...quota, name: "yearly", per: "year" } as const;
const billedOn = (startsOn: number) => ({ limits: [{ ...quota, startsOn }] });
const daily = { plan: "day" };
const monthly = { plan: "month" };
const yearly = { plan: "year" };

// `granted` is added to the request of the grant, and `checked` to those of the later checks.
// From 30 January it is 2 days to February, 16 to its 15th, and 336 to the next year.
for (const [name, granted, periodEnd, checked, days] of [
  ["an unknown plan that is daily", {}, undefined, daily, 1],
  ["an unknown plan that is monthly", {}, undefined, monthly, 2],
  ["an unknown plan that is yearly", {}, undefined, yearly, 336],
  ["a monthly plan that becomes daily", monthly, undefined, daily, 1],
  ["a monthly plan that becomes yearly", monthly, undefined, yearly, 2],
  ["a rollover before a yearly plan", {}, "2027-02-01T00:00Z", yearly, 2],
  ["a billing day that moves", billedOn(15), undefined, billedOn(5), 16],
  ["a restart after that move", billedOn(5), "2027-02-15T00:00Z", billedOn(5), 16],
  ["a billing day that only checks bring", monthly, "2027-02-15T00:00Z", billedOn(15), 16],
  ["a far end under a daily plan", daily, "2027-02-15T00:00Z", daily, 1],
  ["a far end under a monthly plan", monthly, "2027-06-01T00:00Z", monthly, 2],
  ["another rule that checks bring", monthly, undefined, { limits: [year] }, 0],
] as const) {
  test(`a grant lasts ${days} days with ${name}`, async () => {
    const { clock, limiter, checkLimit } = setUp([day], {
      day: [day],
      month: [quota],
      year: [year],
    });
    limiter.addGrant({ ...request, ...granted }, { id: "a", units: 5, periodEnd });

    // Look more than a month beyond the end, to see that the grant does not return.
    for (let passed = 0; passed < days + 35; passed += 1) {
      assert.equal(
        await checkLimit({ ...checked, cost: 0 }),
        passed < days ? 105 : 100,
        `day ${passed}`,
      );
      clock.advanceMs(DAY_MS);
    }
  });
}

// The grant is made on 30 January. A row has the plans, the `limit`, the latest possible end, and the longest period.
for (const [name, plans, limit, latest, period] of [
  // The longest month has 31 days and the longest year 366, each plus an hour for a clock change.
  ["a monthly limit", {}, undefined, "2027-03-02T01:00Z", "month"],
  ["a limit that is yearly in a plan", { pro: [year] }, undefined, "2028-01-31T01:00Z", "year"],
  ["a month beside a year", { pro: [quota, year] }, "quota", "2027-03-02T01:00Z", "month"],
] as const) {
  test(`a periodEnd more than a ${period} away is rejected for ${name}`, async () => {
    const { limiter, checkLimit } = setUp([quota], plans);
    const add = (periodEnd: number) =>
      limiter.addGrant(request, { id: "a", units: 5, limit, periodEnd });

    assert.throws(() => add(Date.parse(latest) + 1), {
      field: "periodEnd",
      message: new RegExp(`at most a ${period} after the time of the grant`),
    });
    assert.equal(await checkLimit(), 100);

    add(Date.parse(latest));
    assert.equal(await checkLimit(), 105);
  });
}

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

test("a grant raises only the successor of its window", () => {
  const { limiter } = setUp([quota, day]);
  limiter.addGrant(request, { id: "a", units: 5, limit: "quota" });

  for (const { limits, expected } of [
    { limits: [year, day], expected: [105, 100] },
    { limits: [day], expected: [100] },
    { limits: [{ ...quota, unit: "images" }], expected: [100] },
  ] as const) {
    limiter.setPolicy("api", { limits });
    limiter.addGrant(request, { id: "a", units: 5, limit: "quota" });
    assert.deepEqual(
      limiter.describe("api", "acme").limits.map(({ limit }) => limit),
      expected,
    );
  }
});

test("a grant starts a job that waits for the next month", async () => {
  const { limiter, checkLimit } = setUp();
  await checkLimit({ cost: 100 });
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
