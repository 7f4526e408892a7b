// Checks the options that say when the windows of a calendar start: `timeZone`, `startsAt` and `startsOn`.

import { optionError, validateNumber, validateWord } from "../../options/options.ts";
import type { FieldName } from "../../options/problem.ts";
import { type CalendarPeriod, type CalendarStart, USUAL_STARTS, WEEKDAYS } from "./calendar.ts";
import { isTimeZone } from "./time-zone.ts";

export function readTimeZone(field: FieldName, value: unknown = "UTC"): string {
  if (isTimeZone(value)) return value;
  throw optionError(field, 'a time zone such as "Europe/Berlin", "UTC" or "UTC+05:30"', value);
}

const TIME_OF_DAY = /^([01]\d|2[0-3])(:[0-5]\d){1,2}$/;

/** Each time must have one spelling, because it is stored with counts: "14:30:00" is "14:30", midnight undefined. */
export function readStartsAt(field: FieldName, value: unknown): string | undefined {
  if (value === undefined) return undefined;
  if (typeof value !== "string" || !TIME_OF_DAY.test(value)) {
    throw optionError(field, 'a time of day such as "14:30" or "14:30:05"', value);
  }

  const [hours, minutes, seconds = "00"] = value.split(":");
  const shortest = seconds === "00" ? `${hours}:${minutes}` : value;
  return shortest === "00:00" ? undefined : shortest;
}

/** Checks the first day of calendar windows. Returns undefined for the usual one. */
export function readStartsOn(period: CalendarPeriod, value: unknown): CalendarStart | undefined {
  if (value === undefined || value === USUAL_STARTS[period]) return undefined;
  switch (period) {
    case "day":
      throw optionError("startsOn", "left out for days", value);
    case "week":
      return validateWord("startsOn", value, WEEKDAYS);
    case "month":
      return validateNumber("startsOn", value, { min: 1, max: 31, whole: true });
    case "year":
      if (typeof value === "string" && isDayOfYear(value)) return value;
      throw optionError("startsOn", 'month and day of each year, such as "04-01"', value);
  }
}

/** February has 28 days, because each year must have the day. */
const DAYS_BY_MONTH = [31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];

/** Whether a string is a month and a day, such as "04-01". */
function isDayOfYear(value: string): boolean {
  const match = /^(\d\d)-(\d\d)$/.exec(value);
  if (match === null) return false;

  const daysInMonth = DAYS_BY_MONTH[Number(match[1]) - 1] ?? 0;
  const day = Number(match[2]);
  return day >= 1 && day <= daysInMonth;
}
