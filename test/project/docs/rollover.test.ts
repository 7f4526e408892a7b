// Runs the code of docs/recipes/rollover.md under several calendars, on a manual clock. A customer gets 100 units in
// each monthly period, and an hourly job adds the unused ones to the limit of the next period. The job lets the first
// minutes of a period pass, until the period before is final.

import assert from "node:assert/strict";
import { calendarWindow, type Grant, type Limiter, manualClock } from "tidegate";
import { describe, type TestContext, test } from "vitest";
import { loadRecipe } from "./load-recipe.ts";

interface Recipe {
  readonly limiter: Limiter;
  signUp(key: string): Promise<{ grants: Grant[] }>;
  rollOver(account: object): Promise<void>;
}

const MONTHLY = 100;
const RESERVED = 80;
const ada = { policy: "api", key: "ada" };
/** Each calendar, with the starts of the periods 0, 1 and 2, as month, day and hour of 2027 in UTC. */
const CALENDARS = [
  { calendar: {}, starts: ["01-01T00", "02-01T00", "03-01T00"] },
  { calendar: { timeZone: "Europe/Berlin" }, starts: ["01-31T23", "02-28T23", "03-31T22"] },
  { calendar: { timeZone: "America/Los_Angeles" }, starts: ["02-01T08", "03-01T08", "04-01T07"] },
  { calendar: { startsOn: 31 }, starts: ["01-31T00", "02-28T00", "03-31T00"] },
  // In UTC, two of these periods start in March.
  {
    calendar: { startsOn: 30, startsAt: "20:00", timeZone: "America/New_York" },
    starts: ["01-31T01", "03-01T01", "03-31T00"],
  },
] as const;

/** How a reservation of period 0 ends, and the limit of period 1: its own units, and the unused ones. */
const OUTCOMES = [
  { outcome: "fails", used: 0, limit: MONTHLY + 100 },
  { outcome: "uses 30", used: 30, limit: MONTHLY + 70 },
  { outcome: "uses all", used: RESERVED, limit: MONTHLY + 20 },
  // A reservation that is never settled keeps its units.
  { outcome: "expires", used: undefined, limit: MONTHLY + 20 },
];

for (const { calendar, starts } of CALENDARS)
  describe(`rollover with the calendar ${JSON.stringify(calendar)}`, () => {
    const startMs = (period: number) => Date.parse(`2027-${starts[period]}:00Z`);

    async function signUpAda(t: TestContext) {
      const clock = manualClock(startMs(0));
      const { limiter, signUp, rollOver } = loadRecipe<Recipe>("rollover", {
        clock,
        calendarWindow: (options: Parameters<typeof calendarWindow>[0]) =>
          calendarWindow({ ...options, ...calendar }),
      });
      t.onTestFinished(() => limiter.close());
      const account = await signUp(ada.key);

      /** Runs the job some minutes after the start of a period, and returns the limit. */
      async function runJob({ period, minutes }: { period: number; minutes: number }) {
        clock.setUs(1_000 * (startMs(period) + 60_000 * minutes));
        await rollOver(account);
        return (await limiter.peek({ ...ada, grants: account.grants })).limit;
      }
      return { limiter, runJob };
    }

    test("a new customer gets nothing extra, and each period carries over once", async (t) => {
      const { runJob } = await signUpAda(t);

      // No unit is used, so each period adds all of its own.
      for (const [period, limit] of [MONTHLY, 2 * MONTHLY, 3 * MONTHLY].entries()) {
        for (const hours of [1, 2, 24, 27 * 24]) {
          assert.equal(await runJob({ period, minutes: 60 * hours }), limit);
        }
      }
    });

    for (const { outcome, used, limit } of OUTCOMES)
      test(`a reservation of ${RESERVED} is open at midnight, and ${outcome}`, async (t) => {
        const { limiter, runJob } = await signUpAda(t);
        await runJob({ period: 1, minutes: -1 });
        const reservation = await limiter.reserve({ ...ada, cost: RESERVED }, { ttl: "5m" });

        // These runs must carry nothing over yet.
        await runJob({ period: 1, minutes: 0 });
        await runJob({ period: 1, minutes: 1.9 });
        if (used !== undefined) await limiter.settle(reservation, used);

        assert.equal(await runJob({ period: 1, minutes: 60 }), limit);
      });

    test("a settlement after the period is final changes nothing that is carried over", async (t) => {
      const { limiter, runJob } = await signUpAda(t);
      await runJob({ period: 1, minutes: -1 });
      const reservation = await limiter.reserve({ ...ada, cost: RESERVED }, { ttl: "5m" });
      await runJob({ period: 1, minutes: 3 });
      await limiter.settle(reservation, 30);

      assert.equal(await runJob({ period: 1, minutes: 60 }), MONTHLY + 20);
    });
  });
