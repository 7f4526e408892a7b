import assert from "node:assert/strict";
import { test } from "node:test";
import { onlyLong } from "tidegate-test-support/size";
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

function prepare(limits: Limit[] = [quota]) {
  const clock = manualClock(Date.UTC(2027, 0, 30));
  const limiter: Limiter = createLimiter({ clock, policies: { api: { limits } } });
  const limitNow = async (more = {}) => (await limiter.check({ ...request, ...more })).limit;
  return { clock, limiter, limitNow };
}

test("grants add up, and an id grants once, also if it is repeated in the next period", async () => {
  const { clock, limiter, limitNow } = prepare();
  for (const id of ["a", "b", "a"]) limiter.addGrant(request, { id, units: 5 });
  assert.equal(await limitNow(), 110);
  assert.throws(
    () => limiter.addGrant(request, { id: "a", units: 6 }),
    /this id has granted 5 units/,
  );
  clock.advanceMs(2 * DAY_MS);
  limiter.addGrant(request, { id: "saved", units: 5, at: "2027-01-30T00:00Z" });
  limiter.addGrant(request, { id: "a", units: 5 });
  limiter.addGrant(request, { id: "march", units: 7, at: "2027-03-01T00:00Z" });
  assert.equal(await limitNow(), 100);
  clock.advanceMs(28 * DAY_MS);
  assert.equal(await limitNow(), 107);
});

test("a grant lies on top of an override, and follows a limit that gets a name", async () => {
  const { limiter, limitNow } = prepare([calendarWindow({ limit: 10, per: "month" })]);
  limiter.addGrant(request, { id: "a", units: 5 });
  limiter.setPolicy("api", { limits: [quota] });
  assert.equal(await limitNow(), 105);
  limiter.setOverride("api", "ac*", { limits: [{ ...quota, limit: 200 }] });
  assert.equal(await limitNow(), 205);
});

test("a grant can be repeated after the key has got a second window", async () => {
  const { limiter, limitNow } = prepare();
  limiter.addGrant(request, { id: "a", units: 5 });
  limiter.setOverride("api", "acme", {
    limits: [calendarWindow({ name: "day", limit: 900, per: "day" })],
  });
  limiter.addGrant(request, { id: "a", units: 5 });
  assert.equal(await limitNow(), 105);
});

test("a key keeps the same limits, and so its cached denial, while many others have different grants", {
  skip: onlyLong,
}, () => {
  const { limiter } = prepare();
  const described = Array.from({ length: 10_010 }, (_, index) => {
    limiter.addGrant({ policy: "api", key: `${index}` }, { id: "a", units: index + 1 });
    return limiter.describe("api", `${index}`);
  });
  assert.equal(limiter.describe("api", "0"), described[0]);
});

test("shorter periods do not hand out a grant again", async () => {
  const { clock, limiter, limitNow } = prepare();
  const limits = [{ ...quota, per: "day" }];
  limiter.addGrant(request, { id: "a", units: 5 });
  assert.equal(await limitNow({ limits }), 105);
  clock.advanceMs(DAY_MS);
  assert.equal(await limitNow({ limits }), 100);
});

test("a grant starts a job that waits for the next month", async () => {
  const { limiter, limitNow } = prepare();
  await limitNow({ cost: 100 });
  const job = limiter.schedule(request);
  await new Promise(setImmediate);
  limiter.addGrant(request, { id: "a", units: 1 });
  assert.equal((await job).allowed, true);
});

test("a wrong grant is rejected with its field", () => {
  const burst = tokenBucket({ name: "burst", capacity: 5, refill: "1/s" });
  const { limiter } = prepare([burst, quota, { ...quota, name: "day", per: "day" }]);
  for (const [wrong, expected] of [
    [{ limit: undefined }, /limit must be a calendar window: quota or day/],
    [{ limit: "burst" }, /use an override/],
    [{ units: 0 }, /units must be/],
    [{ id: "" }, /id must be/],
    [{ at: 1_800_000_000 }, /multiply seconds/],
    [{ at: "today" }, /at must be/],
  ] as const)
    assert.throws(
      () => limiter.addGrant(request, { id: "a", units: 1, limit: "day", ...wrong }),
      expected,
    );
  assert.equal(limiter.deleteGrant(request, "a"), false);
});
