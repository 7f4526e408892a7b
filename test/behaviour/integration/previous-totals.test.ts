// The totals from which `tidegate usage --previous` bills, after the limits of a key have changed.

import assert from "node:assert/strict";
import { calendarWindow, type Limit, type Limiter } from "tidegate";
import { readUsageWithPrevious } from "tidegate/internal/service";
import { test } from "vitest";
import { inEveryWorld, type World } from "../traps/worlds.ts";

const key = { policy: "api", key: "k" };
const quota = (more = {}) =>
  calendarWindow({ name: "quota", limit: 1_000, per: "month", keepPrevious: true, ...more });
const yearly = quota({ per: "year" });

const totalsOf = async (limiter: Limiter) => (await readUsageWithPrevious(limiter, key)).previous;

/** Spends 700 units under a limit, and moves the clock into the next period. */
async function spendPeriod(world: World, limit: Limit) {
  const limiter = world.open({ api: { limits: [limit] } });
  await limiter.check({ ...key, cost: 700 });
  const { periodStart, periodEnd } = (await limiter.usage(key)).limits[0]!;
  await world.pass(Date.parse(periodEnd!) - world.nowMs() + 1_000);
  return { limiter, total: { name: "quota", per: "month", used: 700, periodStart, periodEnd } };
}

inEveryWorld("previous totals", (world) => {
  test.for([
    {},
    { timeZone: "America/Argentina/Buenos_Aires", startsOn: 15, startsAt: "14:30:05" },
    { timeZone: "UTC+5:30", per: "week", startsOn: "friday" },
    { timeZone: "Etc/GMT-12", per: "day", startsAt: "06:00" },
  ])("a move to a yearly limit keeps the total of %j, with its dates", async (options) => {
    const { limiter, total } = await spendPeriod(world, quota(options));
    const expected = [{ ...total, per: options.per ?? "month" }];

    limiter.setPolicy("api", { limits: [yearly] });
    assert.deepEqual(await totalsOf(limiter), expected);
    await limiter.check(key);
    assert.deepEqual(await totalsOf(limiter), expected);
    assert.equal((await limiter.usage(key)).limits[0]!.previous, 0);
  });

  test("a move to a monthly limit keeps the total of the year beside that of the month", async () => {
    const { limiter, total } = await spendPeriod(world, quota({ per: "year", startsOn: "04-06" }));
    limiter.setPolicy("api", { limits: [quota()] });
    await limiter.check({ ...key, cost: 5 });
    await world.pass(30 * 86_400_000);

    const [month, ...others] = await totalsOf(limiter);
    assert.partialDeepStrictEqual(month, { per: "month", used: 5 });
    assert.deepEqual(others, [{ ...total, per: "year" }]);
  });

  test("a renamed limit has its total once", async () => {
    const { limiter, total } = await spendPeriod(world, quota());
    limiter.setPolicy("api", { limits: [quota({ name: "month" })] });
    await limiter.check(key);
    assert.deepEqual(await totalsOf(limiter), [{ ...total, name: "month" }]);
  });

  test("a count from before keepPrevious was set shows that the total is unknown", async () => {
    const { limiter, total } = await spendPeriod(world, quota({ keepPrevious: false }));
    await limiter.check(key);
    limiter.setPolicy("api", { limits: [quota()] });

    const { used: _, ...unknown } = total;
    assert.deepEqual(await totalsOf(limiter), [unknown]);
    assert.equal((await limiter.usage(key)).limits[0]!.previous, 0);
  });

  test("a plan with another unit leaves the total of the earlier plan", async () => {
    const plans = { tokens: [quota({ name: "tokens", unit: "tokens" })] };
    const { limiter, total } = await spendPeriod(world, quota());
    limiter.setPolicy("api", { limits: [quota()], plans });

    const { previous } = await readUsageWithPrevious(limiter, { ...key, plan: "tokens" });
    assert.deepEqual(previous, [total]);
  });
});
