// Calendar windows that clock changes make longer or shorter. Their instants were calculated from the tz database by
// another program, Python's zoneinfo. A comment such as "From 00:00 to 01:00" says how the wall clock jumps.

import type {
  CalendarPeriod,
  CalendarStart,
} from "../../../src/algorithms/calendar-window/calendar.ts";

/** Returns microseconds since the epoch. */
export const instant = (iso: string) => Date.parse(iso) * 1_000;

export type Window = [zone: string, start: string, end: string, hours: number];

export const DAYS: Window[] = [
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
  // From 23:30 to 00:30: both days lose half an hour.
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

export const WEEKS: Window[] = [
  ["Europe/Berlin", "2024-03-24T23:00:00Z", "2024-03-31T22:00:00Z", 167],
  ["Europe/Berlin", "2024-10-20T22:00:00Z", "2024-10-27T23:00:00Z", 169],
  ["Europe/Berlin", "2024-12-29T23:00:00Z", "2025-01-05T23:00:00Z", 168],
  ["America/New_York", "2024-10-28T04:00:00Z", "2024-11-04T05:00:00Z", 169],
  ["Pacific/Apia", "2011-12-26T10:00:00Z", "2012-01-01T10:00:00Z", 144],
  ["UTC", "1969-12-29T00:00:00Z", "1970-01-05T00:00:00Z", 168],
];

export const MONTHS: Window[] = [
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
  // A date is skipped: the 30th in Apia, and the last of the month in Kiritimati.
  ["Pacific/Apia", "2011-12-01T10:00:00Z", "2011-12-31T10:00:00Z", 720],
  ["Pacific/Kiritimati", "1994-12-01T10:00:00Z", "1994-12-31T10:00:00Z", 720],
];

export const YEARS: Window[] = [
  ["Europe/Berlin", "2022-12-31T23:00:00Z", "2023-12-31T23:00:00Z", 8_760],
  ["America/New_York", "2024-01-01T05:00:00Z", "2025-01-01T05:00:00Z", 8_784],
  ["UTC", "2100-01-01T00:00:00Z", "2101-01-01T00:00:00Z", 8_760],
  ["Asia/Kathmandu", "1984-12-31T18:30:00Z", "1985-12-31T18:30:00Z", 8_760],
  // A date is skipped.
  ["Pacific/Apia", "2011-01-01T10:00:00Z", "2011-12-31T10:00:00Z", 8_736],
];

/** Windows that start on another day than the usual one. */
export const UNUSUAL_STARTS: [period: CalendarPeriod, startsOn: CalendarStart, window: Window][] = [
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

/** Names the five instants of boundariesAround(): they bound the previous window, this one, and the next two. */
export function named(boundaries: Iterable<number>) {
  const [previousStart, start, end, nextEnd, lastEnd] = boundaries;
  return {
    previousStart: previousStart!,
    start: start!,
    end: end!,
    nextEnd: nextEnd!,
    lastEnd: lastEnd!,
  };
}
