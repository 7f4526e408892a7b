// Finds the first day of the week, month or year that contains a given day. This is plain date arithmetic, without time
// zones. A "day" is counted from 1970-01-01, and a "date" is a day of the month.

import { DAY_SECONDS } from "./time-zone.ts";

/** 1970-01-05. */
const FIRST_MONDAY = 4;

/** @param weekday on which weeks start; 0 is Monday. */
export function firstDayOfWeek(day: number, weekday: number): number {
  const firstStart = FIRST_MONDAY + weekday;
  const weeks = Math.floor((day - firstStart) / 7);
  return firstStart + 7 * weeks;
}

/** @param date on which months start, 1 to 31. */
export function firstDayOfMonth(day: number, date: number): number {
  const { year, month } = monthOf(day);
  const start = dayInMonth(year, month, date);
  return start <= day ? start : dayInMonth(year, month - 1, date);
}

/** @param month with `date`, the day on which years start. */
export function firstDayOfYear(day: number, month: number, date: number): number {
  const { year } = monthOf(day);
  const start = dayOfDate(year, month, date);
  return start <= day ? start : dayOfDate(year - 1, month, date);
}

/** Like dayOfDate(), but returns the last day of a month that is too short for `date`. */
function dayInMonth(year: number, month: number, date: number): number {
  const lastDay = dayOfDate(year, month + 1, 1) - 1;
  return Math.min(dayOfDate(year, month, date), lastDay);
}

/** Returns the days from 1970-01-01 to a date. `month` may also be 0 or 13, in the year before or after. */
function dayOfDate(year: number, month: number, date: number): number {
  return Date.UTC(year, month - 1, date) / (DAY_SECONDS * 1_000);
}

/** Returns the month of a day, 1 to 12, and its year. */
function monthOf(day: number): { readonly year: number; readonly month: number } {
  const date = new Date(day * DAY_SECONDS * 1_000);
  return { year: date.getUTCFullYear(), month: date.getUTCMonth() + 1 };
}
