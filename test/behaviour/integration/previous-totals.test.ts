// The totals from which `tidegate usage --previous` bills, after the limits of a key have changed.

import assert from "node:assert/strict";
import { calendarWindow, type Limit, type Limiter } from "tidegate";
import { readUsageWithPrevious } from "tidegate/internal/service";
import { test } from "vitest";
import { inEveryWorld, type World } from "../traps/worlds.ts";

const DAY_MS = 86_400_000;
const key = { policy: "api", key: "k" };
const quota = (more = {}) =>
  calendarWindow({ name: "quota", limit: 1_000, per: "month", keepPrevious: true, ...more });
const yearly = quota({ per: "year" });

const totalsOf = async (limiter: Limiter) => (await readUsageWithPrevious(limiter, key)).previous;
const usedOf = async (limiter: Limiter) =>
  (await totalsOf(limiter)).map(({ per, used }) => `${per} ${used}`);

/** Moves the clock into the next period, and returns the dates of the one that has ended. */
async function passPeriod(world: World, limiter: Limiter) {
  const { periodStart, periodEnd } = (await limiter.usage(key)).limits[0]!;
  await world.pass(Date.parse(periodEnd!) - world.nowMs() + 1_000);
  return { periodStart, periodEnd };
}

/** Spends 700 units under a limit, and moves the clock into the next period. */
async function spendPeriod(world: World, limit: Limit) {
  const limiter = world.open({ api: { limits: [limit] } });
  await limiter.check({ ...key, cost: 700 });
  const period = await passPeriod(world, limiter);
  return { limiter, total: { name: "quota", per: "month", used: 700, ...period } };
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

  test.for([true, false])(
    "a former year is in one monthly export, with keepPrevious %s",
    async (keepPrevious) => {
      const { limiter, total } = await spendPeriod(
        world,
        quota({ per: "year", startsOn: "04-01" }),
      );
      limiter.setPolicy("api", { limits: [quota({ keepPrevious })] });
      await limiter.check({ ...key, cost: 5 });
      assert.deepEqual(await totalsOf(limiter), [{ ...total, per: "year" }]);

      await world.pass(30 * DAY_MS);
      assert.deepEqual(await usedOf(limiter), keepPrevious ? ["month 5"] : []);
    },
  );

  test("a former year that ends within a month waits for the export of that month", async () => {
    const { limiter } = await spendPeriod(world, quota({ per: "year", startsOn: "04-06" }));
    limiter.setPolicy("api", { limits: [quota()] });
    await limiter.check({ ...key, cost: 5 });
    assert.deepEqual(await usedOf(limiter), ["month 0"]);
    await world.pass(30 * DAY_MS);
    assert.deepEqual(await usedOf(limiter), ["month 5", "year 700"]);
    await world.pass(30 * DAY_MS);
    assert.deepEqual(await usedOf(limiter), ["month 0"]);
  });

  test.for([
    ["year", [yearly], undefined],
    ["another unit", [quota()], "tokens"],
  ] as const)(
    "a refund after a rename still counts after a move to %s",
    async ([, limits, plan]) => {
      const plans = { tokens: [quota({ name: "tokens", unit: "tokens" })] };
      const limiter = world.open({ api: { limits: [quota()] } });
      await limiter.check({ ...key, cost: 700 });
      limiter.setPolicy("api", { limits: [quota({ name: "renamed" })] });
      await limiter.check(key);
      await limiter.refund({ ...key, cost: 300 });
      await passPeriod(world, limiter);

      limiter.setPolicy("api", { limits: [yearly] });
      await limiter.check(key);
      limiter.setPolicy("api", { limits, plans });
      const { previous } = await readUsageWithPrevious(limiter, { ...key, plan });
      assert.deepEqual(
        previous.flatMap(({ used }) => used || []),
        [401],
      );
    },
  );

  test.for(["quota", "renamed"])(
    "a total keeps its dates if the limit %s moves the billing day",
    async (name) => {
      const limiter = world.open({ api: { limits: [quota({ startsOn: 25 })] } });
      await passPeriod(world, limiter);
      await limiter.check({ ...key, cost: 700 });
      const period = await passPeriod(world, limiter);

      limiter.setPolicy("api", { limits: [quota({ name })] });
      await passPeriod(world, limiter);
      const totals = await totalsOf(limiter);
      assert.deepEqual(
        totals.filter(({ used }) => used !== 0),
        [{ name: "quota", per: "month", used: 700, ...period }],
      );
    },
  );

  test("a former limit adds no 0", async () => {
    const { limiter } = await spendPeriod(world, quota());
    limiter.setPolicy("api", { limits: [yearly] });
    await limiter.check(key);
    await world.pass(31 * DAY_MS);
    assert.deepEqual(await usedOf(limiter), ["year 0"]);

    const trial = world.open({ api: { limits: [quota({ per: "day" })] } });
    await trial.check(key);
    trial.setPolicy("api", { limits: [quota()] });
    assert.deepEqual(await usedOf(trial), ["month 0"]);
  });

  test("a total is unknown if a later limit of that period has not continued it", async () => {
    const { limiter } = await spendPeriod(world, quota());
    limiter.setPolicy("api", { limits: [yearly] });
    await limiter.check(key);
    limiter.setPolicy("api", { limits: [quota({ name: "month" })] });
    assert.deepEqual(await usedOf(limiter), ["month undefined"]);
  });

  test("a key that has left for a limit without keepPrevious has its total", async () => {
    const { limiter, total } = await spendPeriod(world, quota());
    limiter.setPolicy("api", { limits: [quota({ keepPrevious: false })] });
    assert.deepEqual(await totalsOf(limiter), [total]);
  });

  test("a renamed limit has its total once", async () => {
    const { limiter, total } = await spendPeriod(world, quota());
    limiter.setPolicy("api", { limits: [quota({ name: "month" })] });
    await limiter.check(key);
    assert.deepEqual(await totalsOf(limiter), [{ ...total, name: "month" }]);
  });

  test("a plan with another unit leaves the total of the earlier plan", async () => {
    const plans = { tokens: [quota({ name: "tokens", unit: "tokens" })] };
    const { limiter, total } = await spendPeriod(world, quota());
    limiter.setPolicy("api", { limits: [quota()], plans });

    const { previous } = await readUsageWithPrevious(limiter, { ...key, plan: "tokens" });
    assert.deepEqual(previous, [{ ...total, name: "tokens", unit: "tokens", used: 0 }, total]);
  });
});
