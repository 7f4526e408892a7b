// The code of docs/recipes/rollover.md, under several calendars.

import assert from "node:assert/strict";
import { calendarWindow, type Limiter, manualClock } from "tidegate";
import { describe, type TestContext, test } from "vitest";
import { loadRecipe } from "./load-recipe.ts";

interface Recipe {
  readonly limiter: Limiter;
  signUp(key: string): Promise<object>;
  rollOver(account: object): Promise<void>;
}

const ada = { policy: "api", key: "ada" };
/** Each calendar, with the starts of three periods in 2027, in UTC. */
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
      async function runJob(period: number, minutes: number) {
        clock.setUs(1_000 * (startMs(period) + 60_000 * minutes));
        await rollOver(account);
        return (await limiter.peek(ada)).limit;
      }
      return { limiter, runJob };
    }

    test("a new customer gets nothing extra, and each period carries over once", async (t) => {
      const { runJob } = await signUpAda(t);

      // The recipe grants 100 units in each period, and none is used.
      for (const [period, limit] of [100, 200, 300].entries()) {
        for (const hours of [1, 2, 24, 27 * 24]) {
          assert.equal(await runJob(period, 60 * hours), limit);
        }
      }
    });

    for (const { outcome, used, limit } of [
      { outcome: "fails", used: 0, limit: 200 },
      { outcome: "uses 30", used: 30, limit: 170 },
      { outcome: "uses all", used: 80, limit: 120 },
      { outcome: "expires", used: undefined, limit: 120 },
    ])
      test(`a reservation of 80 is open at midnight, and ${outcome}`, async (t) => {
        const { limiter, runJob } = await signUpAda(t);
        await runJob(1, -1);
        const reservation = await limiter.reserve({ ...ada, cost: 80 }, { ttl: "5m" });

        await runJob(1, 0);
        await runJob(1, 3);
        if (used !== undefined) await limiter.settle(reservation, used);

        assert.equal(await runJob(1, 60), limit);
      });
  });
