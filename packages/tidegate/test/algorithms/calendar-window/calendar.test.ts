// A calendar finds the day, week, month or year around an instant, in any time zone. Here it is compared with a table
// of known windows, most of which contain a clock change. Instants are microseconds since the epoch.

import assert from "node:assert/strict";
import { test } from "vitest";
import {
  CALENDAR_PERIODS,
  type CalendarPeriod,
  type CalendarStart,
  createCalendar,
} from "../../../src/algorithms/calendar-window/calendar.ts";
import { isTimeZone } from "../../../src/algorithms/calendar-window/time-zone.ts";
import {
  DAYS,
  instant,
  MONTHS,
  named,
  UNUSUAL_STARTS,
  WEEKS,
  type Window,
  YEARS,
} from "./known-windows.ts";

const HOUR_US = 3_600_000_000;

const TABLES: Readonly<Record<CalendarPeriod, Window[]>> = {
  day: DAYS,
  week: WEEKS,
  month: MONTHS,
  year: YEARS,
};

/** Asserts that a calendar finds this window from its edges and its middle, and as the previous one from its end. */
function assertFindsWindow(
  [zone, start, end, hours]: Window,
  period: CalendarPeriod,
  startsOn?: CalendarStart,
): void {
  const startUs = instant(start);
  const endUs = instant(end);
  assert.equal((endUs - startUs) / HOUR_US, hours, `the table's row ${zone} ${start}`);
  const around = (us: number) => named(createCalendar(period, zone, startsOn).boundariesAround(us));

  for (const nowUs of [startUs, startUs + 1, (startUs + endUs) / 2, endUs - 1]) {
    const found = around(nowUs);
    assert.deepEqual(asText(found.start, found.end), asText(startUs, endUs), `${zone} at ${nowUs}`);
  }
  const next = around(endUs);
  assert.deepEqual(
    asText(next.previousStart, next.start),
    asText(startUs, endUs),
    `${zone} after ${end}`,
  );
}

function asText(...instants: number[]): string[] {
  return instants.map((us) => new Date(us / 1_000).toISOString());
}

for (const period of CALENDAR_PERIODS) {
  test(`${period}s with clock changes and calendar exceptions`, () => {
    for (const window of TABLES[period]) assertFindsWindow(window, period);
  });
}

test("weeks, months and years that start on another day than the usual one", () => {
  for (const [period, startsOn, window] of UNUSUAL_STARTS)
    assertFindsWindow(window, period, startsOn);
});

const ZONES = Intl.supportedValuesOf("timeZone");

test("instants within a window return the same array, and later calls do not change it", () => {
  const calendar = createCalendar("day", "Europe/Berlin");
  const first = calendar.boundariesAround(instant("2024-03-31T12:00:00Z"));
  const copy = [...first];
  const { start, end } = named(first);

  assert.equal(calendar.boundariesAround(start), first);
  assert.equal(calendar.boundariesAround(end - 1), first);

  const second = calendar.boundariesAround(end);
  assert.notEqual(second, first);
  assert.deepEqual([...first], copy);
  assert.equal(calendar.boundariesAround(named(second).start), second);
  assert.deepEqual([...calendar.boundariesAround(start)], copy);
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
