// The calendar window: tables of answers, then properties beside the dates of `Intl`. Each day, week or month allows at
// most the limit, days of 23 and 25 hours included, so any span no longer than a window allows at most twice that.
//
// A calendar window counts from one local midnight to another. In the tables a row is one check of the same key, and
// the clock jumps to its time, also backwards. A `retryAfterMs` of null means that no wait helps.

import assert from "node:assert/strict";
import { calendarWindow, type Limit } from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import type { CalendarWindowLimit } from "../../src/algorithms/calendar-window/arithmetic.ts";
import { ZONES } from "../support/any-limit.ts";
import { numbersOf } from "../support/numbers-of.ts";
import { DAY, HOUR, runSteps } from "../support/step-table.ts";
import { createOpenKey, createTestKey } from "../support/test-key.ts";
import { type AllowedRequest, busiestSpan, replay, trafficArbitrary } from "../support/traffic.ts";

// 2026-03-28T23:00Z and 2026-10-24T22:00Z, midnights in Berlin before the clocks change.
const SPRING = 27 * DAY + 23 * HOUR;
const AUTUMN = 237 * DAY + 22 * HOUR;

// Columns: time in ms since Sunday, 1 March 2026, cost, then the expected allowed, remaining, retryAfterMs and
// resetAfterMs.
runSteps(
  "calendar window: days of 23 and of 25 hours",
  [calendarWindow({ limit: 3, per: "day", timeZone: "Europe/Berlin" })],
  [
    [SPRING - 1, 3, true, 0, 0, 1],
    [SPRING, 3, true, 0, 0, 23 * HOUR],
    [SPRING + 12 * HOUR, 1, false, 0, 11 * HOUR, 11 * HOUR],
    [SPRING + 23 * HOUR - 0.001, 1, false, 0, 1, 1],
    [SPRING + 23 * HOUR, 1, true, 2, 0, DAY],
    [AUTUMN, 2, true, 1, 0, 25 * HOUR],
    [AUTUMN + DAY, 2, false, 1, HOUR, HOUR],
    [AUTUMN + 25 * HOUR, 2, true, 1, 0, DAY],
  ],
);

runSteps(
  "calendar window: months of 31, 30, 28 and 29 days",
  [calendarWindow({ limit: 3, per: "month" })],
  [
    [0, 3, true, 0, 0, 31 * DAY],
    [31 * DAY - 1, 1, false, 0, 1, 1],
    [31 * DAY, 3, true, 0, 0, 30 * DAY],
    [61 * DAY - 1, 1, false, 0, 1, 1],
    // 1 February 2027, 1 March 2027 and 1 February 2028.
    [337 * DAY, 1, true, 2, 0, 28 * DAY],
    [365 * DAY, 1, true, 2, 0, 31 * DAY],
    [702 * DAY, 1, true, 2, 0, 29 * DAY],
  ],
);

runSteps(
  "calendar window: weeks begin on Monday",
  [calendarWindow({ limit: 3, per: "week" })],
  [
    [0, 3, true, 0, 0, DAY],
    [DAY, 3, true, 0, 0, 7 * DAY],
    [7 * DAY, 1, false, 0, DAY, DAY],
    [8 * DAY, 1, true, 2, 0, 7 * DAY],
  ],
);

const daily = calendarWindow({ limit: 3, per: "day" });

runSteps(
  "calendar window: a cost of 0 peeks, a cost above the limit is never allowed",
  [daily],
  [
    [0, 0, true, 3, 0, 0],
    [0, 4, false, 3, null, 0],
    [0, 3, true, 0, 0, DAY],
    [0, 0, true, 0, 0, DAY],
  ],
);

runSteps(
  "calendar window: a clock that jitters at midnight allows nothing twice",
  [daily],
  [
    [DAY, 3, true, 0, 0, DAY],
    [DAY - 10, 1, false, 0, DAY + 10, DAY + 10],
    [DAY + 1, 1, false, 0, DAY - 1, DAY - 1],
    [2 * DAY, 3, true, 0, 0, DAY],
  ],
);

runSteps(
  "calendar window: a clock stepped back ten days keeps its count, and a step forward gives one limit",
  [daily],
  [
    [10 * DAY, 3, true, 0, 0, DAY],
    [HOUR, 1, false, 0, 23 * HOUR, 23 * HOUR],
    [DAY, 1, true, 2, 0, DAY],
    [20 * DAY, 3, true, 0, 0, DAY],
    [20 * DAY, 1, false, 0, DAY, DAY],
  ],
);

type Period = "day" | "week" | "month";

const HOUR_US = 3_600_000_000;
const DAY_US = 24 * HOUR_US;

/** No window of the zones here is shorter. */
const SHORTEST_US = { day: 23 * HOUR_US, week: 167 * HOUR_US, month: 671 * HOUR_US } as const;

/** Instants shortly before the clocks of a zone change, and before Februaries end. */
const STARTS = [
  "2024-02-27T12:00:00Z",
  "2023-02-26T12:00:00Z",
  "2024-03-09T12:00:00Z",
  "2024-03-30T12:00:00Z",
  "2024-04-05T12:00:00Z",
  "2024-10-04T12:00:00Z",
  "2024-10-26T12:00:00Z",
  "2024-11-01T12:00:00Z",
  "2024-12-30T12:00:00Z",
].map((iso) => Date.parse(iso) * 1_000);

const formats = new Map<string, Intl.DateTimeFormat>();

/** Names the date that a zone's wall clock shows, "2024-03-31". */
function dateOf(zone: string, us: number): string {
  // The Canadian format is year-month-day. Formats are cached because they are slow to create.
  const format = formats.get(zone) ?? new Intl.DateTimeFormat("en-CA", { timeZone: zone });
  formats.set(zone, format);
  return format.format(Math.floor(us / 1_000));
}

/** Names the window of an instant. */
function windowOf(period: Period, zone: string, us: number): string {
  const date = dateOf(zone, us);
  if (period === "day") return date;
  if (period === "month") return date.slice(0, 7);
  // Weeks by their number from a Monday: 1970-01-05.
  return `week ${Math.floor((Date.parse(date) * 1_000 - 4 * DAY_US) / (7 * DAY_US))}`;
}

const ruleArbitrary = fc.record({
  limit: fc.integer({ min: 1, max: 10 }),
  per: fc.constantFrom("day" as Period, "week", "month"),
  timeZone: fc.constantFrom(...ZONES),
});

test("calendar window: a local day, week or month allows at most the limit, any such span twice that", {
  tags: "long",
}, async () => {
  let historiesAboveLimit = 0;
  let withClockChange = 0;

  await fc.assert(
    fc.property(
      ruleArbitrary,
      fc.constantFrom(...STARTS),
      trafficArbitrary,
      (rule, start, traffic) => {
        const limit = calendarWindow(rule);
        const allowed = replayFrom(limit, start, traffic);

        const perWindow = new Map<string, number>();
        for (const { at, cost } of allowed) {
          const name = windowOf(rule.per, rule.timeZone, at);
          perWindow.set(name, (perWindow.get(name) ?? 0) + cost);
        }
        for (const [name, sum] of perWindow) assert.ok(sum <= rule.limit, `${sum} in ${name}`);

        const max = busiestSpan(allowed, SHORTEST_US[rule.per]);
        assert.ok(max <= 2 * rule.limit);
        if (max > rule.limit) historiesAboveLimit += 1;
        if (allowed.some(({ at }) => hasClockChange(numbersOf(limit), at))) withClockChange += 1;
      },
    ),
    { numRuns: sized(400, 100) },
  );

  assert.ok(
    historiesAboveLimit > sized(40),
    `${historiesAboveLimit} histories had more than the limit in a window's length`,
  );
  assert.ok(withClockChange > sized(40), `${withClockChange} histories met a clock change`);
});

/** Whether the window of an instant is not of whole days. */
function hasClockChange(limit: CalendarWindowLimit, us: number): boolean {
  const [, startUs, endUs] = limit.calendar.boundariesAround(us);
  return (endUs! - startUs!) % DAY_US !== 0;
}

/** Replays traffic from the instant `start` on, and returns the allowed requests. */
function replayFrom(limit: Limit, start: number, traffic: Parameters<typeof replay>[0]) {
  const key = createTestKey([limit]);
  key.clock.setUs(start);
  const allowed: AllowedRequest[] = [];
  replay(traffic, limit, key.clock, (cost) => {
    if (key.check(cost).allowed) allowed.push({ at: key.clock.now(), cost });
  });
  return allowed;
}

const WINDOWS: [timeZone: string, per: Period, start: string, end: string, hours: number][] = [
  // Days
  ["Europe/Berlin", "day", "2024-03-30T23:00:00Z", "2024-03-31T22:00:00Z", 23],
  ["Europe/Berlin", "day", "2024-10-26T22:00:00Z", "2024-10-27T23:00:00Z", 25],
  ["America/New_York", "day", "2024-03-10T05:00:00Z", "2024-03-11T04:00:00Z", 23],
  ["America/New_York", "day", "2024-11-03T04:00:00Z", "2024-11-04T05:00:00Z", 25],
  ["Australia/Lord_Howe", "day", "2024-04-06T13:00:00Z", "2024-04-07T13:30:00Z", 24.5],
  ["UTC", "day", "2024-06-01T00:00:00Z", "2024-06-02T00:00:00Z", 24],
  // Weeks
  ["Europe/Berlin", "week", "2024-03-24T23:00:00Z", "2024-03-31T22:00:00Z", 167],
  ["America/New_York", "week", "2024-10-28T04:00:00Z", "2024-11-04T05:00:00Z", 169],
  // Months
  ["UTC", "month", "2023-02-01T00:00:00Z", "2023-03-01T00:00:00Z", 28 * 24],
  ["UTC", "month", "2024-02-01T00:00:00Z", "2024-03-01T00:00:00Z", 29 * 24],
  ["Europe/Berlin", "month", "2024-02-29T23:00:00Z", "2024-03-31T22:00:00Z", 31 * 24 - 1],
  ["Europe/Berlin", "month", "2024-09-30T22:00:00Z", "2024-10-31T23:00:00Z", 31 * 24 + 1],
  ["UTC", "month", "2024-04-01T00:00:00Z", "2024-05-01T00:00:00Z", 30 * 24],
];

for (const [timeZone, per, start, end, hours] of WINDOWS) {
  test(`calendar window: the limit in a ${per} of ${hours} hours in ${timeZone}, and again right after it`, () => {
    const key = createTestKey([calendarWindow({ limit: 5, per, timeZone })]);
    const startUs = Date.parse(start) * 1_000;
    const endUs = Date.parse(end) * 1_000;
    assert.equal((endUs - startUs) / HOUR_US, hours, "the table's row");

    key.clock.setUs(startUs - 1);
    assert.ok(key.check(5).allowed, "the last of the window before");

    key.clock.setUs(startUs);
    const first = key.check(4);
    assert.ok(first.allowed, "nine within a microsecond");
    assert.equal(first.resetAfterMs, hours * 3_600_000);
    assert.equal(key.check(2).retryAfterMs, hours * 3_600_000);

    key.clock.setUs(endUs - 1);
    assert.ok(key.check(1).allowed);
    assert.equal(key.check(1).retryAfterMs, 1, "the last microsecond belongs to it");

    key.clock.setUs(endUs);
    assert.ok(key.check(5).allowed, "and the first after it does not");
    assert.equal(key.check(1).allowed, false);
  });
}

test("a test's clock may start at 0, where an unused state has the right start by chance", () => {
  const key = createOpenKey(calendarWindow({ limit: 1, per: "day" }));
  assert.equal(key.take(0, 1), true);
  assert.equal(key.waitUs(0, 1), 86_400_000_000);
});
