// Properties of calendar windows in every time zone and at any instant, compared with the offsets of Intl.
// boundariesAround() returns the boundaries of the window around an instant, of the one before it, and of the next two.
// Instants are microseconds since the epoch.

import assert from "node:assert/strict";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import {
  CALENDAR_PERIODS,
  type CalendarPeriod,
  type CalendarStart,
  createCalendar,
  USUAL_STARTS,
  WEEKDAYS,
} from "../../../src/algorithms/calendar-window/calendar.ts";
import { DAYS, instant, MONTHS, named, UNUSUAL_STARTS, WEEKS, YEARS } from "./known-windows.ts";

const SECOND_US = 1_000_000;
const HOUR_US = 3_600 * SECOND_US;
const DAY_US = 24 * HOUR_US;
const DAY_MS = DAY_US / 1_000;

const ZONES = Intl.supportedValuesOf("timeZone");

/** Any zone at any instant, or the zones of the tables near the windows there. */
const placeArbitrary = fc.oneof(
  fc.record({
    zone: fc.constantFrom(...ZONES),
    nowUs: fc.integer({ min: instant("1900-01-01"), max: instant("2200-01-01") }),
  }),
  fc
    .tuple(
      fc.constantFrom(...DAYS, ...WEEKS, ...MONTHS, ...YEARS),
      fc.oneof(
        fc.integer({ min: -3 * DAY_US, max: 3 * DAY_US }),
        fc.integer({ min: -5, max: 5 }).map((halves) => halves * 1_800 * SECOND_US),
      ),
    )
    .map(([[zone, , end], offsetUs]) => ({ zone, nowUs: instant(end) + offsetUs })),
);

const startArbitrary = fc.oneof(
  fc.constantFrom(...CALENDAR_PERIODS).map((period) => [period, USUAL_STARTS[period]] as const),
  fc.constantFrom(...UNUSUAL_STARTS).map(([period, startsOn]) => [period, startsOn] as const),
);

/** Checks a property for random calendars, zones and instants. */
async function forAnyCalendar(
  holds: (
    period: CalendarPeriod,
    zone: string,
    nowUs: number,
    startsOn: CalendarStart | undefined,
  ) => void,
) {
  await fc.assert(
    fc.property(startArbitrary, placeArbitrary, ([period, startsOn], { zone, nowUs }) =>
      holds(period, zone, nowUs, startsOn),
    ),
    { numRuns: sized(800, 200) },
  );
}

const formats = new Map<string, Intl.DateTimeFormat>();

/** The wall clock of a zone in microseconds, by the offset that Intl names: "GMT-00:44:30". */
function wallUs(zone: string, us: number): number {
  const format =
    formats.get(zone) ??
    new Intl.DateTimeFormat("en-US", { timeZone: zone, timeZoneName: "longOffset" });
  formats.set(zone, format);
  const [, sign, hours = "0", minutes = "0", seconds = "0"] =
    /GMT(?:(.)(\d\d):(\d\d)(?::(\d\d))?)?$/.exec(format.format(Math.floor(us / 1_000))) ?? [];
  const offset = Number(hours) * 3_600 + Number(minutes) * 60 + Number(seconds);
  return us + (sign === "+" ? offset : -offset) * SECOND_US;
}

const LENGTHS_DAYS: Readonly<Record<CalendarPeriod, { min: number; max: number }>> = {
  day: { min: 1, max: 1 },
  week: { min: 7, max: 7 },
  month: { min: 28, max: 31 },
  year: { min: 365, max: 366 },
};

test("the current window contains the instant; all have their nominal length, except for clock changes", async () => {
  await forAnyCalendar((period, zone, nowUs, startsOn) => {
    const boundaries = createCalendar(period, zone, startsOn).boundariesAround(nowUs);
    const { start, end } = named(boundaries);
    assert.ok(start <= nowUs && nowUs < end);

    // A zone that crosses the date line gains or loses a day, so allow 25 hours either way.
    const { min, max } = LENGTHS_DAYS[period];
    for (let index = 1; index < boundaries.length; index += 1) {
      const lengthUs = boundaries[index]! - boundaries[index - 1]!;
      assert.ok(lengthUs > 0);
      assert.ok(lengthUs >= min * DAY_US - 25 * HOUR_US, `${lengthUs}`);
      assert.ok(lengthUs <= max * DAY_US + 25 * HOUR_US, `${lengthUs}`);
    }
  });
});

test("windows tile: neighbouring windows have the same boundaries", async () => {
  await forAnyCalendar((period, zone, nowUs, startsOn) => {
    const calendar = createCalendar(period, zone, startsOn);
    const around = (us: number) => named(calendar.boundariesAround(us));
    const current = around(nowUs);
    const { previousStart, start, end, nextEnd, lastEnd } = current;

    assert.partialDeepStrictEqual(around(end), {
      previousStart: start,
      start: end,
      end: nextEnd,
      nextEnd: lastEnd,
    });
    assert.partialDeepStrictEqual(around(start - 1), {
      start: previousStart,
      end: start,
      nextEnd: end,
      lastEnd: nextEnd,
    });
    assert.deepEqual(around(end - 1), current);
    assert.partialDeepStrictEqual(around(nextEnd), {
      previousStart: end,
      start: nextEnd,
      end: lastEnd,
    });
  });
});

function isFirstDay(period: CalendarPeriod, startsOn: CalendarStart | undefined, date: Date) {
  if (period === "day") return true;
  // WEEKDAYS begins with Monday, and getUTCDay() with Sunday.
  if (period === "week") return WEEKDAYS[(date.getUTCDay() + 6) % 7] === startsOn;
  if (period === "year") return date.toISOString().slice(5, 10) === startsOn;
  // A month that lacks the day `startsOn` starts on its last day.
  const isLast = new Date(date.getTime() + DAY_MS).getUTCDate() === 1;
  return date.getUTCDate() === startsOn || (isLast && date.getUTCDate() < Number(startsOn));
}

/** Asserts that the wall clock first reaches or jumps over a midnight at this instant. Returns the dates that begin. */
function assertDayBegins(zone: string, startUs: number): Date[] {
  const wallAtStart = wallUs(zone, startUs);
  const wallJustBefore = wallUs(zone, startUs - SECOND_US);
  const midnight = Math.floor(wallAtStart / DAY_US) * DAY_US;
  const jumpsOverMidnight = wallJustBefore < midnight && wallAtStart - wallJustBefore > SECOND_US;
  assert.ok(
    wallAtStart === midnight || jumpsOverMidnight,
    `${new Date(wallAtStart / 1_000).toJSON()}`,
  );

  for (let earlier = startUs - 26 * HOUR_US; earlier < startUs; earlier += HOUR_US / 4) {
    assert.ok(wallUs(zone, earlier) < midnight, "the clock had reached this midnight before");
  }

  // These differ only if the zone skips a whole date.
  const dueDay = Math.floor(wallJustBefore / DAY_US) + 1;
  const shownDay = midnight / DAY_US;
  return [dueDay, shownDay].map((day) => new Date(day * DAY_MS));
}

test("a window starts when the wall clock first shows 00:00 of its first date, or skips it", {
  tags: "long",
}, async () => {
  await forAnyCalendar((period, zone, nowUs, startsOn) => {
    for (const startUs of createCalendar(period, zone, startsOn).boundariesAround(nowUs)) {
      const dates = assertDayBegins(zone, startUs);
      assert.ok(dates.some((date) => isFirstDay(period, startsOn, date)));
    }
  });
});

test("a day in UTC has 86,400 seconds, counted from the epoch", async () => {
  const calendar = createCalendar("day", "UTC");
  await fc.assert(
    fc.property(fc.maxSafeInteger(), (nowUs) => {
      const start = Math.floor(nowUs / DAY_US) * DAY_US;
      const expected = [-1, 0, 1, 2, 3].map((days) => start + days * DAY_US);
      assert.deepEqual([...calendar.boundariesAround(nowUs)], expected);
    }),
  );
});
