// The contract of closed periods: each unit is in exactly one, under its own dates, plan and limit.

import assert from "node:assert/strict";
import { calendarWindow, type Limiter, type PolicyOptions, tokenBucket } from "tidegate";
import { applyOwed, updateTerms } from "tidegate/internal/service";
import { test } from "vitest";
import type { World } from "../traps/worlds.ts";

const DAY_MS = 86_400_000;
const FINAL_AFTER_MS = 120_000;
const key = { policy: "api", key: "k" };
const month = (limit: number, more = {}) =>
  calendarWindow({ name: "month", limit, per: "month", ...more });
const burst = (capacity: number) => tokenBucket({ name: "burst", capacity, refill: "1000/s" });

const api: PolicyOptions = {
  limits: [burst(1_000), month(1_000)],
  plans: {
    small: [month(20)],
    pro: [burst(5_000), month(5_000)],
    renamed: [month(2_000, { name: "quota" })],
    late: [month(1_000, { startsOn: 20 })],
    yearly: [month(12_000, { per: "year" })],
    tokens: [month(9_000, { name: "tokens", unit: "tokens" })],
    uncounted: [burst(1_000)],
  },
};

export function closedPeriodsContract(world: World): void {
  let year: number;
  const instantOf = (date: string) => `${year}-${date}T00:00:00.000Z`;
  const goTo = (date: string) => world.pass(Date.parse(instantOf(date)) - world.nowMs());

  /** Opens a limiter on 5 January of the next year. */
  async function open(policy = api) {
    year = new Date(world.nowMs()).getUTCFullYear() + 1;
    await goTo("01-05");
    const limiter = world.open({ api: policy });
    const use = async (cost: number, plan?: string) =>
      assert.ok((await limiter.check({ ...key, cost, plan })).allowed);
    return { limiter, use };
  }

  /** Returns each period as "01-01 02-01 500", followed by its plan and why it closed. */
  async function rowsOf(limiter: Limiter, plan?: string): Promise<string[]> {
    const { closedPeriods = [] } = await limiter.usage({ ...key, plan });
    return closedPeriods.map(({ periodStart, periodEnd, used, plan, closedBy }) =>
      [periodStart?.slice(5, 10), periodEnd.slice(5, 10), used, plan, closedBy]
        .filter(Boolean)
        .join(" "),
    );
  }

  test("a period has its plan, limit and grants, before and after the next check", async () => {
    const { limiter, use } = await open();
    const request = { ...key, plan: "small" };
    const grants = [limiter.prepareGrant(request, { id: "order", units: 15, limit: "month" })];
    await use(10, "small");
    await limiter.check({ ...request, grants, cost: 20 });
    assert.equal((await limiter.usage(key)).closedPeriods, undefined);

    await goTo("02-01");
    const dates = { periodStart: instantOf("01-01"), periodEnd: instantOf("02-01") };
    const january = { name: "month", plan: "small", limit: 35, granted: 15, used: 30, ...dates };
    assert.deepEqual((await limiter.usage(key)).closedPeriods, [january]);
    await use(1, "pro");
    assert.deepEqual((await limiter.usage(key)).closedPeriods, [january]);
  });

  test.for(["small", "daily"])(
    "a period keeps its largest terms after a denial under %s",
    async (plan) => {
      const day = month(20, { name: "day", per: "day", keepPrevious: true });
      const daily = [day, month(20, { name: "quota" })];
      const { limiter, use } = await open({ ...api, plans: { ...api.plans, daily } });
      await use(120, "pro");
      assert.equal((await limiter.check({ ...key, plan })).allowed, false);
      assert.equal((await limiter.usage(key)).plan, plan);

      await goTo("02-01");
      await use(1, "pro");
      await goTo("03-01");
      await use(2, "small");
      await goTo("04-01");
      const { closedPeriods = [] } = await limiter.usage(key);
      assert.deepEqual(
        closedPeriods.map(({ used, limit, plan }) => `${used} of ${limit} ${plan}`),
        ["120 of 5000 pro", "1 of 5000 pro", "2 of 20 small"],
      );
    },
  );

  test.for(["an idle", "a busy"])("%s key keeps a month for 93 days", async (kind) => {
    const { limiter, use } = await open();
    await use(7);
    for (const date of kind === "a busy" ? ["02-10", "03-10", "04-10"] : []) {
      await goTo(date);
      await use(1);
    }

    await goTo("02-01");
    await world.pass(93 * DAY_MS - 1);
    assert.equal((await rowsOf(limiter))[0], "01-01 02-01 7");
    await world.pass(1);
    assert.equal((await rowsOf(limiter))[0], kind === "a busy" ? "02-01 03-01 1" : undefined);
  });

  test("a day keeps two periods, but only with keepPrevious, which may come late", async () => {
    const day = (keepPrevious: boolean) => ({ limits: [month(50, { per: "day", keepPrevious })] });
    const { limiter, use } = await open(day(false));
    await use(1);
    await goTo("01-06");
    await use(2);
    limiter.setPolicy("api", day(true));
    await use(3);
    await goTo("01-07");
    await use(4);

    await goTo("01-08");
    assert.deepEqual(await rowsOf(limiter), ["01-06 01-07 5", "01-07 01-08 4"]);
    assert.equal((await limiter.usage(key)).limits[0]!.previous, 4);
    await goTo("01-09");
    assert.deepEqual(await rowsOf(limiter), ["01-07 01-08 4"]);
  });

  test("a check under another billing day leaves the previous total that usage has shown", async () => {
    const { limiter, use } = await open({ limits: [month(100, { keepPrevious: true })] });
    await use(7);
    await goTo("02-25");

    // January has ended before the period that began on 20 February, so it is not the one before.
    const moved = { ...key, billingDay: 20 };
    assert.equal((await limiter.usage(moved)).limits[0]!.previous, 0);
    await limiter.check(moved);
    assert.equal((await limiter.usage(moved)).limits[0]!.previous, 0);
    assert.deepEqual(await rowsOf(limiter), ["01-01 02-01 7"]);
  });

  test("a move of the billing day closes the period, and its units still limit the key", async () => {
    const { limiter, use } = await open();
    await use(500);
    await goTo("01-10");
    await use(7, "late");
    assert.equal((await limiter.usage(key)).limits[0]!.used, 507);

    for (const date of ["01-25", "02-05", "03-05"]) {
      await goTo(date);
      assert.deepEqual(await rowsOf(limiter), ["01-01 01-10 500 move", "01-10 01-20 7 late"]);
      await limiter.unblock(key);
    }
  });

  test("the billing day of a request moves any plan, and is remembered", async () => {
    const { limiter } = await open();
    await limiter.check({ ...key, cost: 9, plan: "small", billingDay: 15 });
    await limiter.check({ ...key, cost: 900, plan: "pro", billingDay: 15 });
    const expected = { limit: 5_000, used: 909, periodEnd: instantOf("01-15") };
    assert.partialDeepStrictEqual((await limiter.usage(key)).limits[1], expected);

    await limiter.block(key, "1s");
    await goTo("01-15");
    assert.deepEqual(await rowsOf(limiter), ["12-15 01-15 909 pro"]);
  });

  test.for([undefined, "month"])("a reset of the limit %s closes the period", async (limit) => {
    const { limiter, use } = await open();
    await use(900, "pro");
    await goTo("01-10");
    await limiter.reset(key, { limit, previous: true });
    await use(50, "pro");
    await goTo("02-01");
    assert.deepEqual(await rowsOf(limiter), ["01-01 01-10 900 pro reset", "01-10 02-01 50 pro"]);
  });

  test("a period goes on under other names for its limit", async () => {
    const { limiter, use } = await open();
    for (const plan of ["small", "renamed", "small", "renamed"]) await use(3, plan);
    await goTo("02-01");
    assert.deepEqual(await rowsOf(limiter), ["01-01 02-01 12 renamed"]);
  });

  test("a key that returns to a limit finds its count, and is not billed for it again", async () => {
    const { limiter, use } = await open();
    await use(700);
    await goTo("01-10");
    await use(5, "yearly");
    await goTo("01-12");
    await use(30, "uncounted");
    await goTo("01-15");
    await use(2);
    assert.equal((await limiter.usage(key)).limits[1]!.used, 702);

    await goTo("02-01");
    assert.deepEqual(await rowsOf(limiter), [
      "01-01 01-10 700 change",
      "01-10 01-12 5 yearly change",
      "01-15 02-01 2",
    ]);
  });

  test("reading, blocking and refunding without the plan change no period", async () => {
    const { limiter, use } = await open();
    await use(9, "pro");
    await limiter.refund({ ...key, cost: 1 });
    await goTo("02-02");
    await use(40, "yearly");
    await limiter.block(key, "1s");

    for (const plan of [undefined, "late", "uncounted", "tokens"]) {
      assert.deepEqual(await rowsOf(limiter, plan), ["01-01 02-01 8 pro"]);
    }
  });

  test("a plan with another unit leaves the period of the earlier plan", async () => {
    const { limiter, use } = await open();
    await use(3);
    await use(800, "tokens");
    await goTo("02-01");
    assert.deepEqual((await rowsOf(limiter)).sort(), ["01-01 02-01 3", "01-01 02-01 800 tokens"]);
  });

  test.for(["end", "reset", "move"])(
    "a settlement corrects a period that was closed by its %s, and not the next",
    async (cause) => {
      const { limiter, use } = await open();
      await goTo("01-31");
      await world.pass(DAY_MS - 2_000);
      const reservation = await limiter.reserve({ ...key, cost: 100 });
      await world.pass(cause === "end" ? 3_000 : 1_000);
      if (cause === "reset") await limiter.reset(key);
      const plan = cause === "move" ? "late" : undefined;
      await use(8, plan);
      await limiter.settle({ ...key, plan, cost: 100, id: reservation.id }, 40);

      await goTo("03-01");
      const { closedPeriods } = await limiter.usage(key);
      assert.deepEqual(
        closedPeriods?.map(({ used }) => used),
        [40, 8],
      );
    },
  );

  /** Hands the store units that were served on a date, or refunded, as a node does after an outage. */
  async function owe(limiter: Limiter, units: number, date: string, plan?: string) {
    const ageMs = world.nowMs() - Date.parse(instantOf(date)) - 1;
    const item = { request: { ...key, plan }, unitsOf: () => units, ageMs };
    // Without a backlog, nothing waits for the store. The first read updates the store's calendars.
    await limiter.usage(key);
    await applyOwed(limiter, `${units} ${date}`, [item]);
    await limiter.usage(key);
  }

  test("late units join the period of their time for two minutes, even if the store has not seen it", async () => {
    const { limiter, use } = await open();
    await use(100, "pro");
    await goTo("02-01");
    await world.pass(FINAL_AFTER_MS - 1);
    await owe(limiter, 40, "01-31", "pro");
    await owe(limiter, -5, "01-30", "pro");
    assert.equal((await limiter.usage(key)).limits[1]!.used, 0);

    await goTo("03-01");
    await world.pass(1_000);
    await owe(limiter, 7, "02-20");
    await owe(limiter, 1, "03-01");
    assert.equal((await limiter.usage(key)).limits[1]!.used, 1);
    assert.deepEqual(await rowsOf(limiter), ["01-01 02-01 135 pro", "02-01 03-01 7"]);
  });

  test("from then on, units, refunds and settlements are billed in the current period", async () => {
    const { limiter, use } = await open({ limits: [month(1_000, { keepPrevious: true })] });
    await use(500);
    await goTo("01-31");
    await world.pass(DAY_MS - 1_000);
    const reservation = await limiter.reserve({ ...key, cost: 100 });
    await world.pass(1_000 + FINAL_AFTER_MS);
    await owe(limiter, 400, "01-31");
    await owe(limiter, -5, "01-30");
    await limiter.settle(reservation, 40);

    // Refunds lower the bill, but free no quota of another month.
    assert.partialDeepStrictEqual((await limiter.usage(key)).limits[0], {
      used: 400,
      previous: 600,
    });
    assert.deepEqual(await rowsOf(limiter), ["01-01 02-01 600"]);
    await goTo("03-01");
    assert.deepEqual(await rowsOf(limiter), ["01-01 02-01 600", "02-01 03-01 335"]);
  });

  test("a refund for a final period makes an unused one negative, by the billed units at most", async () => {
    const { limiter, use } = await open();
    await use(30);
    await goTo("02-10");
    await owe(limiter, -999, "01-30");
    await goTo("03-01");
    assert.deepEqual(await rowsOf(limiter), ["01-01 02-01 30", "02-01 03-01 -30"]);
  });

  test("late units count once in a day and once in its month", async () => {
    const day = month(50, { name: "day", per: "day", keepPrevious: true });
    const { limiter, use } = await open({ limits: [day, month(100)] });
    await goTo("01-30");
    await use(1);
    await goTo("01-31");
    await world.pass(FINAL_AFTER_MS);
    await owe(limiter, 2, "01-30");
    await goTo("02-01");
    await owe(limiter, 4, "01-31");
    const rows = ["01-01 02-01 7", "01-30 01-31 1", "01-31 02-01 6"];
    assert.deepEqual((await rowsOf(limiter)).sort(), rows);
  });

  test.for([
    ["move", FINAL_AFTER_MS - 1, ["01-01 01-10 520 move", "01-10 01-20 7 late"]],
    ["move", FINAL_AFTER_MS, ["01-01 01-10 500 move", "01-10 01-20 27 late"]],
    ["reset", FINAL_AFTER_MS - 1, ["01-01 01-10 520 reset", "01-10 02-01 7"]],
    ["reset", FINAL_AFTER_MS, ["01-01 01-10 500 reset", "01-10 02-01 27"]],
  ] as const)("late units and refunds come after a %s and %i ms", async ([cause, ms, rows]) => {
    const { limiter, use } = await open();
    const plan = cause === "move" ? "late" : undefined;
    await use(500);
    await goTo("01-10");
    if (cause === "reset") await limiter.reset(key);
    await use(7, plan);
    await world.pass(ms);
    await owe(limiter, 30, "01-09", plan);
    await owe(limiter, -10, "01-09", plan);
    await goTo("02-02");
    assert.deepEqual(await rowsOf(limiter), rows);
  });

  test.for([
    ["small", "pro"],
    ["pro", "small"],
  ])("late units leave the larger plan on their period: %s, then %s", async ([first, second]) => {
    const { limiter, use } = await open();
    await use(10, first);
    await goTo("01-20");
    await owe(limiter, 3_000, "01-19", second);
    await goTo("02-02");
    assert.deepEqual(await rowsOf(limiter), ["01-01 02-01 3010 pro"]);
  });

  test.for([1_000, FINAL_AFTER_MS])(
    "January's units leave the plan of a February in use, after %i ms",
    async (ms) => {
      const { limiter, use } = await open();
      await use(10, "pro");
      await goTo("02-01");
      await use(1, "small");
      await world.pass(ms);
      await owe(limiter, 4, "01-31", "pro");
      await use(1, "small");
      await goTo("03-02");
      const [january, february] = ms < FINAL_AFTER_MS ? [14, 2] : [10, 6];
      const rows = [`01-01 02-01 ${january} pro`, `02-01 03-01 ${february} small`];
      assert.deepEqual(await rowsOf(limiter), rows);
    },
  );

  test.for([
    [["small"], "02-01 03-01 4 small"],
    [["pro", "small"], "02-01 03-01 5 pro"],
    [[], "02-01 03-01 3 pro"],
  ] as const)(
    "January's units are February's first use, before checks under %j",
    async ([plans, february]) => {
      const { limiter, use } = await open();
      await use(10, "pro");
      await goTo("02-02");
      await owe(limiter, 4, "01-31", "pro");
      await owe(limiter, -1, "01-30", "pro");
      for (const plan of plans) await use(1, plan);
      await goTo("03-02");
      assert.deepEqual(await rowsOf(limiter), ["01-01 02-01 10 pro", february]);
    },
  );

  test("further units of January do not undo an upgrade in a February without checks", async () => {
    const { limiter, use } = await open();
    await use(10, "small");
    await goTo("02-02");
    await owe(limiter, 4, "01-31", "small");
    await updateTerms(limiter, { ...key, plan: "pro" });
    await owe(limiter, 3, "01-30", "small");
    await goTo("03-02");
    assert.deepEqual(await rowsOf(limiter), ["01-01 02-01 10 small", "02-01 03-01 7 pro"]);
  });

  test.for([
    ["yearly", 1_000, ["01-01 01-10 11 small change"]],
    ["yearly", DAY_MS, ["01-01 01-10 10 small change"]],
    ["late", 1_000, ["01-01 01-10 11 small move", "01-10 01-20 507 late"]],
    ["late", DAY_MS, ["01-01 01-10 10 small move", "01-10 01-20 508 late"]],
  ] as const)(
    "late units under former limits close no period of the plan %s, after %i ms",
    async ([plan, ms, rows]) => {
      const { limiter, use } = await open();
      await use(10, "small");
      await goTo("01-10");
      await use(500, plan);
      await world.pass(ms);
      await owe(limiter, 1, "01-09", "small");
      await use(7, plan);
      await goTo("02-02");
      assert.deepEqual(await rowsOf(limiter), rows);
    },
  );

  test("the early periods of a year stay until it can be exported", async () => {
    const { limiter, use } = await open();
    await use(900, "yearly");
    await goTo("01-10");
    await limiter.reset({ ...key, plan: "yearly" });
    await use(50, "yearly");
    await world.pass(440 * DAY_MS);
    const rows = ["01-01 01-10 900 yearly reset", "01-10 01-01 50 yearly"];
    assert.deepEqual(await rowsOf(limiter, "yearly"), rows);
  });

  test("a key whose limits change with each request keeps 64 periods, and all its units", async () => {
    const { limiter, use } = await open();
    for (let count = 0; count < 80; count += 1) {
      await world.pass(1_000);
      await use(1, count % 2 === 0 ? "late" : undefined);
    }

    await goTo("02-01");
    const { closedPeriods = [] } = await limiter.usage(key);
    assert.equal(closedPeriods.length, 64);
    assert.equal(
      closedPeriods.reduce((sum, { used }) => sum + used, 0),
      80,
    );
  });
}
