// Calendar windows: days that clock changes make longer or shorter, with instants calculated from the tz database by
// another program (Python's zoneinfo). Then properties of every zone and instant, compared with the offsets of Intl.
//
// boundariesAround() returns five instants: the start of the previous window, the start and the end of the current one
// (indexes 1 and 2), and the ends of the next two. Instants are microseconds since the epoch.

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
import { isTimeZone } from "../../../src/algorithms/calendar-window/time-zone.ts";

const SECOND_US = 1_000_000;
const HOUR_US = 3_600 * SECOND_US;
const DAY_US = 24 * HOUR_US;
const DAY_MS = DAY_US / 1_000;

const instant = (iso: string) => Date.parse(iso) * 1_000;

type Window = [zone: string, start: string, end: string, hours: number];

const DAYS: Window[] = [
  // Spring and autumn.
  ["Europe/Berlin", "2024-03-30T23:00:00Z", "2024-03-31T22:00:00Z", 23],
  ["Europe/Berlin", "2024-10-26T22:00:00Z", "2024-10-27T23:00:00Z", 25],
  ["America/New_York", "2024-03-10T05:00:00Z", "2024-03-11T04:00:00Z", 23],
  ["America/New_York", "2024-11-03T04:00:00Z", "2024-11-04T05:00:00Z", 25],
  ["Australia/Lord_Howe", "2024-04-06T13:00:00Z", "2024-04-07T13:30:00Z", 24.5],
  ["Australia/Lord_Howe", "2024-10-05T13:30:00Z", "2024-10-06T13:00:00Z", 23.5],
  ["Africa/Casablanca", "2025-02-22T23:00:00Z", "2025-02-24T00:00:00Z", 25],
  // From 00:00 to 01:00: midnight is skipped, and the day before has its 24 hours.
  ["Africa/Cairo", "2024-04-24T22:00:00Z", "2024-04-25T22:00:00Z", 24],
  ["Africa/Cairo", "2024-04-25T22:00:00Z", "2024-04-26T21:00:00Z", 23],
  ["Asia/Beirut", "2024-03-30T22:00:00Z", "2024-03-31T21:00:00Z", 23],
  ["America/Sao_Paulo", "2018-11-03T03:00:00Z", "2018-11-04T03:00:00Z", 24],
  ["America/Sao_Paulo", "2018-11-04T03:00:00Z", "2018-11-05T02:00:00Z", 23],
  ["America/Asuncion", "2023-10-01T04:00:00Z", "2023-10-02T03:00:00Z", 23],
  ["America/Havana", "2024-03-10T05:00:00Z", "2024-03-11T04:00:00Z", 23],
  ["Asia/Kathmandu", "1985-12-31T18:30:00Z", "1986-01-01T18:15:00Z", 23.75],
  ["Africa/Monrovia", "1972-01-07T00:44:30Z", "1972-01-08T00:00:00Z", 23 + 15.5 / 60],
  // From 23:30 to 00:30: it takes from two days.
  ["America/Toronto", "1919-03-30T05:00:00Z", "1919-03-31T04:30:00Z", 23.5],
  ["America/Toronto", "1919-03-31T04:30:00Z", "1919-04-01T04:00:00Z", 23.5],
  // From 24:00 to 23:00: the old day has the hour.
  ["Africa/Cairo", "2024-10-30T21:00:00Z", "2024-10-31T22:00:00Z", 25],
  ["Asia/Beirut", "2024-10-25T21:00:00Z", "2024-10-26T22:00:00Z", 25],
  ["America/Sao_Paulo", "2018-02-17T02:00:00Z", "2018-02-18T03:00:00Z", 25],
  // From 01:00 to 00:00, and from 00:01 to 23:01: midnight comes twice, the new day starts with the first.
  ["America/Havana", "2024-11-02T04:00:00Z", "2024-11-03T04:00:00Z", 24],
  ["America/Havana", "2024-11-03T04:00:00Z", "2024-11-04T05:00:00Z", 25],
  ["America/St_Johns", "2006-10-28T02:30:00Z", "2006-10-29T02:30:00Z", 24],
  ["America/St_Johns", "2006-10-29T02:30:00Z", "2006-10-30T03:30:00Z", 25],
  // Changes of the date line: a date that was skipped, and one that lasted almost twice as long.
  ["Pacific/Apia", "2011-12-29T10:00:00Z", "2011-12-30T10:00:00Z", 24],
  ["Pacific/Apia", "2011-12-30T10:00:00Z", "2011-12-31T10:00:00Z", 24],
  ["Pacific/Kwajalein", "1969-09-29T13:00:00Z", "1969-10-01T12:00:00Z", 47],
  ["Pacific/Kwajalein", "1969-10-01T12:00:00Z", "1969-10-02T12:00:00Z", 24],
  // Nothing odd but the offset or the date.
  ["Asia/Kathmandu", "2024-06-30T18:15:00Z", "2024-07-01T18:15:00Z", 24],
  ["UTC", "2024-02-29T00:00:00Z", "2024-03-01T00:00:00Z", 24],
  ["Europe/Berlin", "1999-12-30T23:00:00Z", "1999-12-31T23:00:00Z", 24],
];

const WEEKS: Window[] = [
  ["Europe/Berlin", "2024-03-24T23:00:00Z", "2024-03-31T22:00:00Z", 167],
  ["Europe/Berlin", "2024-10-20T22:00:00Z", "2024-10-27T23:00:00Z", 169],
  ["Europe/Berlin", "2024-12-29T23:00:00Z", "2025-01-05T23:00:00Z", 168],
  ["America/New_York", "2024-10-28T04:00:00Z", "2024-11-04T05:00:00Z", 169],
  ["Pacific/Apia", "2011-12-26T10:00:00Z", "2012-01-01T10:00:00Z", 144],
  ["UTC", "1969-12-29T00:00:00Z", "1970-01-05T00:00:00Z", 168],
];

const MONTHS: Window[] = [
  ["Europe/Berlin", "2024-02-29T23:00:00Z", "2024-03-31T22:00:00Z", 743],
  ["Europe/Berlin", "2024-09-30T22:00:00Z", "2024-10-31T23:00:00Z", 745],
  ["Europe/Berlin", "2024-11-30T23:00:00Z", "2024-12-31T23:00:00Z", 744],
  ["Europe/Berlin", "1969-11-30T23:00:00Z", "1969-12-31T23:00:00Z", 744],
  ["Europe/Berlin", "1899-12-31T23:00:00Z", "1900-01-31T23:00:00Z", 744],
  ["America/New_York", "2023-02-01T05:00:00Z", "2023-03-01T05:00:00Z", 672],
  ["America/New_York", "2024-02-01T05:00:00Z", "2024-03-01T05:00:00Z", 696],
  ["UTC", "2000-02-01T00:00:00Z", "2000-03-01T00:00:00Z", 696],
  ["UTC", "2100-02-01T00:00:00Z", "2100-03-01T00:00:00Z", 672],
  ["Asia/Tokyo", "2126-01-31T15:00:00Z", "2126-02-28T15:00:00Z", 672],
  // The first midnight of the month is skipped.
  ["Asia/Amman", "2011-03-31T22:00:00Z", "2011-04-30T21:00:00Z", 719],
  ["America/Asuncion", "2023-10-01T04:00:00Z", "2023-11-01T03:00:00Z", 743],
  // A date in it is skipped, the second time its last.
  ["Pacific/Apia", "2011-12-01T10:00:00Z", "2011-12-31T10:00:00Z", 720],
  ["Pacific/Kiritimati", "1994-12-01T10:00:00Z", "1994-12-31T10:00:00Z", 720],
];

const YEARS: Window[] = [
  ["Europe/Berlin", "2022-12-31T23:00:00Z", "2023-12-31T23:00:00Z", 8_760],
  ["America/New_York", "2024-01-01T05:00:00Z", "2025-01-01T05:00:00Z", 8_784],
  ["UTC", "2100-01-01T00:00:00Z", "2101-01-01T00:00:00Z", 8_760],
  ["Asia/Kathmandu", "1984-12-31T18:30:00Z", "1985-12-31T18:30:00Z", 8_760],
  // A date is skipped.
  ["Pacific/Apia", "2011-01-01T10:00:00Z", "2011-12-31T10:00:00Z", 8_736],
];

/** Windows that start on another day than the usual one. */
const UNUSUAL_STARTS: [period: CalendarPeriod, startsOn: CalendarStart, window: Window][] = [
  ["week", "sunday", ["America/New_York", "2024-03-10T05:00:00Z", "2024-03-17T04:00:00Z", 167]],
  ["week", "sunday", ["UTC", "2024-12-29T00:00:00Z", "2025-01-05T00:00:00Z", 168]],
  ["week", "saturday", ["Africa/Cairo", "2024-04-19T22:00:00Z", "2024-04-26T21:00:00Z", 167]],
  ["month", 15, ["Europe/Berlin", "2024-03-14T23:00:00Z", "2024-04-14T22:00:00Z", 743]],
  ["month", 15, ["UTC", "2023-12-15T00:00:00Z", "2024-01-15T00:00:00Z", 744]],
  // Months without the day start on their last one.
  ["month", 31, ["UTC", "2023-01-31T00:00:00Z", "2023-02-28T00:00:00Z", 672]],
  ["month", 31, ["UTC", "2023-02-28T00:00:00Z", "2023-03-31T00:00:00Z", 744]],
  ["month", 31, ["UTC", "2024-01-31T00:00:00Z", "2024-02-29T00:00:00Z", 696]],
  ["month", 31, ["Europe/Berlin", "2024-03-30T23:00:00Z", "2024-04-29T22:00:00Z", 719]],
  ["month", 30, ["UTC", "2023-12-30T00:00:00Z", "2024-01-30T00:00:00Z", 744]],
  ["year", "04-06", ["Europe/London", "2024-04-05T23:00:00Z", "2025-04-05T23:00:00Z", 8_760]],
  ["year", "07-01", ["UTC", "2023-07-01T00:00:00Z", "2024-07-01T00:00:00Z", 8_784]],
  ["year", "12-31", ["UTC", "2023-12-31T00:00:00Z", "2024-12-31T00:00:00Z", 8_784]],
  // Fixed offsets.
  ["month", 1, ["UTC+05:30", "2024-02-29T18:30:00Z", "2024-03-31T18:30:00Z", 744]],
  ["week", "monday", ["GMT-3", "2024-12-30T03:00:00Z", "2025-01-06T03:00:00Z", 168]],
  ["year", "01-01", ["gmt+8", "2023-12-31T16:00:00Z", "2024-12-31T16:00:00Z", 8_784]],
];

const TABLES: Readonly<Record<CalendarPeriod, Window[]>> = {
  day: DAYS,
  week: WEEKS,
  month: MONTHS,
  year: YEARS,
};

for (const period of CALENDAR_PERIODS) {
  test(`${period}s with clock changes and calendar exceptions`, () => {
    const usual = TABLES[period].map((window) => ({ startsOn: undefined, window }));
    const others = UNUSUAL_STARTS.filter(([periodOfRow]) => periodOfRow === period).map(
      ([, startsOn, window]) => {
        return { startsOn, window };
      },
    );

    for (const { startsOn, window } of [...usual, ...others]) {
      const [zone, start, end, hours] = window;
      const startUs = instant(start);
      const endUs = instant(end);
      assert.equal((endUs - startUs) / HOUR_US, hours, `the table's row ${zone} ${start}`);

      for (const nowUs of [startUs, startUs + 1, (startUs + endUs) / 2, endUs - 1]) {
        const boundaries = createCalendar(period, zone, startsOn).boundariesAround(nowUs);
        assert.deepEqual(iso(boundaries.slice(1, 3)), iso([startUs, endUs]), `${zone} at ${nowUs}`);
      }
      const after = createCalendar(period, zone, startsOn).boundariesAround(endUs);
      assert.deepEqual(iso(after.slice(0, 2)), iso([startUs, endUs]), `${zone} after ${end}`);
    }
  });
}

function iso(instants: Iterable<number>): string[] {
  return Array.from(instants, (us) => new Date(us / 1_000).toISOString());
}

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

test("the second window contains the instant; all have their nominal length, except for clock changes", async () => {
  await forAnyCalendar((period, zone, nowUs, startsOn) => {
    const boundaries = createCalendar(period, zone, startsOn).boundariesAround(nowUs);
    assert.ok(boundaries[1]! <= nowUs && nowUs < boundaries[2]!);

    // A zone that crosses the date line gains or loses a day, so allow 25 hours either way.
    const { min, max } = LENGTHS_DAYS[period];
    for (let index = 1; index < 5; index += 1) {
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
    const current = [...calendar.boundariesAround(nowUs)];
    const around = (us: number) => [...calendar.boundariesAround(us)];

    assert.deepEqual(around(current[2]!).slice(0, 4), current.slice(1), "in the next window");
    assert.deepEqual(
      around(current[1]! - 1).slice(1),
      current.slice(0, 4),
      "in the previous window",
    );
    assert.deepEqual(around(current[2]! - 1), current, "at the end of this window");
    assert.deepEqual(around(current[3]!).slice(0, 3), current.slice(2), "two windows later");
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

test("a window starts when the wall clock first shows 00:00 of its first date, or skips it", {
  tags: "long",
}, async () => {
  await forAnyCalendar((period, zone, nowUs, startsOn) => {
    for (const startUs of createCalendar(period, zone, startsOn).boundariesAround(nowUs)) {
      const shownUs = wallUs(zone, startUs);
      const midnightUs = Math.floor(shownUs / DAY_US) * DAY_US;
      const secondBefore = wallUs(zone, startUs - SECOND_US);
      const skipped = secondBefore < midnightUs && shownUs - secondBefore > SECOND_US;
      assert.ok(shownUs === midnightUs || skipped, `${new Date(shownUs / 1_000).toJSON()}`);

      // The clock had not reached this midnight at any quarter of the last 26 hours.
      for (let earlier = startUs - 26 * HOUR_US; earlier < startUs; earlier += HOUR_US / 4) {
        assert.ok(wallUs(zone, earlier) < midnightUs, "shown before");
      }

      // Two dates if the zone skipped the first one.
      const dates = [Math.floor(secondBefore / DAY_US) + 1, midnightUs / DAY_US];
      assert.ok(dates.some((day) => isFirstDay(period, startsOn, new Date(day * DAY_MS))));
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

test("instants within a window return the same array, and later calls do not change it", () => {
  const calendar = createCalendar("day", "Europe/Berlin");
  const first = calendar.boundariesAround(instant("2024-03-31T12:00:00Z"));
  const copy = [...first];

  assert.equal(calendar.boundariesAround(first[1]!), first);
  assert.equal(calendar.boundariesAround(first[2]! - 1), first);

  const second = calendar.boundariesAround(first[2]!);
  assert.notEqual(second, first);
  assert.deepEqual([...first], copy);
  assert.equal(calendar.boundariesAround(second[1]!), second);
  assert.deepEqual([...calendar.boundariesAround(first[1]!)], copy);
});

test("an invalid instant is rejected, even after a valid one", () => {
  const calendar = createCalendar("month", "UTC");
  for (const nowUs of [Number.NaN, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY, 2 ** 60]) {
    assert.throws(() => calendar.boundariesAround(nowUs), RangeError);
    calendar.boundariesAround(0);
  }
});

test("time zones: every name of the platform in any case, and offsets from UTC; no abbreviations", () => {
  for (const zone of ZONES) assert.ok(isTimeZone(zone), zone);
  const names = ["UTC", "utc", "GMT", "Etc/UTC", "Etc/GMT+5", "CET", "Asia/Kolkata", "Cuba"];
  for (const zone of [...names, "UTC+1", "GMT+8", "utc-03:30", "UTC+14", "GMT+0"]) {
    assert.ok(isTimeZone(zone), zone);
  }

  const rejected = [
    "",
    // Offsets without "UTC" or "GMT", the last with a typographic minus.
    "+02:00",
    "-0200",
    "+02",
    "\u221202:00",
    // Offsets that are too large or malformed.
    "UTC+15",
    "UTC+1:5",
    "UTC+0530",
    // Abbreviations.
    "Z",
    "PST",
    "bst",
    "local",
  ];
  for (const value of [...rejected, "Europe/Atlantis", " UTC", "Europe/Berlin ", "Factory"]) {
    assert.ok(!isTimeZone(value), value);
  }
  for (const value of [undefined, null, 0, {}, ["UTC"]]) assert.ok(!isTimeZone(value));
});

test("the case of a time zone's name does not change its windows", () => {
  const nowUs = instant("2024-03-31T12:00:00Z");

  const lower = createCalendar("week", "europe/berlin").boundariesAround(nowUs);
  const proper = createCalendar("week", "Europe/Berlin").boundariesAround(nowUs);

  assert.deepEqual(lower, proper);
});
