// The options and words of the calendar window, and its factory.

import { optionError, validateFlag, validateNumber, validateWord } from "../../options/options.ts";
import {
  type AlgorithmWords,
  compileWith,
  defineAlgorithm,
  NAME,
  NAME_OR_ID,
  SOFT,
  type SoftOptions,
} from "../algorithm.ts";
import { WINDOW_OPTIONS } from "../number-options.ts";
import { CALENDAR_WIDTH, type CalendarWindowLimit } from "./arithmetic.ts";
import {
  CALENDAR_PERIODS,
  type CalendarPeriod,
  type CalendarStart,
  createCalendar,
  isTimeZone,
  USUAL_STARTS,
  WEEKDAYS,
} from "./calendar.ts";

/** At most `limit` units per day, week, month or year. */
export interface CalendarWindowOptions<Unit extends string = string> extends SoftOptions<Unit> {
  /** Units per window. 0 denies every request that needs one. */
  readonly limit: number;
  /** Length of a window. */
  readonly per: CalendarPeriod;
  /**
   * First day of each window. For weeks: a weekday, default "monday". For months: 1 to 31, default 1; a month without
   * that day starts on its last day. For years: month and day, default "01-01".
   */
  readonly startsOn?: CalendarStart | undefined;
  /** Local time of day at which each window starts, such as "14:30" or "14:30:05"; default "00:00". */
  readonly startsAt?: string | undefined;
  /**
   * IANA time zone such as "Europe/Berlin", or a fixed offset such as "UTC+05:30"; default "UTC". A user who may
   * change it freely gets 24 daily limits a day.
   */
  readonly timeZone?: string | undefined;
  /** Whether `usage` also returns the total of the window before. Keys are then stored for one more window. */
  readonly keepPrevious?: boolean | undefined;
}

/** The shortest usual length of each period. */
const DAYS = { day: 1, week: 7, month: 28, year: 365 };

export const CALENDAR_WINDOW = defineAlgorithm({
  additive: true,
  options: {
    limit: WINDOW_OPTIONS.limit,
    per: {
      kind: "text",
      required: true,
      choices: CALENDAR_PERIODS,
      read: (field, value) => validateWord(field, value, CALENDAR_PERIODS),
    },
    startsOn: {
      kind: "integer-or-text",
      required: false,
      // The valid values depend on `per`.
      read: (_field, value) => value,
    },
    startsAt: {
      kind: "text",
      required: false,
      read(field, value = "00:00") {
        if (typeof value !== "string" || !/^([01]\d|2[0-3])(:[0-5]\d){1,2}$/.test(value))
          throw optionError(field, 'a time of day such as "14:30" or "14:30:05"', value);
        // Each time has one spelling, because it is part of the rule.
        return /[1-9]/.test(value) ? value.replace(/(:..):00/, "$1") : undefined;
      },
    },
    timeZone: {
      kind: "text",
      required: false,
      read(field, value = "UTC") {
        if (isTimeZone(value)) return value;
        const expected = 'a time zone such as "Europe/Berlin", "UTC" or "UTC+05:30"';
        throw optionError(field, expected, value);
      },
    },
    keepPrevious: { kind: "flag", required: false, read: validateFlag },
    name: NAME_OR_ID,
    unit: NAME,
    soft: SOFT,
  },
  compile(values): CalendarWindowLimit {
    const { limit, per: period, startsAt, timeZone, keepPrevious, name, soft } = values;
    const startsOn = readStart(period, values.startsOn);
    const anchor = [timeZone, startsOn, startsAt && `T${startsAt}`].filter(Boolean).join("/");
    return {
      algorithm: "calendar-window",
      limit,
      period,
      startsOn,
      startsAt,
      timeZone,
      calendar: createCalendar(period, timeZone, startsOn, startsAt),
      soft,
      name,
      windowUs: DAYS[period] * 86_400_000_000,
      rule: `${keepPrevious ? "6cp" : "6cw"},${period},${anchor.replaceAll(":", "")}`,
      width: CALENDAR_WIDTH,
      keepsPrevious: keepPrevious,
    };
  },
  encode: ({ timeZone, startsOn, startsAt }) => [timeZone, startsOn, startsAt],
  decode(common, rule, [timeZone = "UTC", day, startsAt]): CalendarWindowLimit {
    const startsOn = Number(day) || day || undefined;
    const calendar = { per: rule.split(",")[1] as CalendarPeriod, timeZone, startsOn, startsAt };
    return this.compile({ ...common, ...calendar, keepPrevious: rule.startsWith("6cp") }, {});
  },
  toLua({ limit, calendar, keepsPrevious }, { fromUs, untilUs }) {
    const [, start, end, following] = calendar.boundariesAround(fromUs);
    return ["cw", limit, start, end, end! < untilUs && following, keepsPrevious === true];
  },
});

export const CALENDAR_WINDOW_WORDS: AlgorithmWords<typeof CALENDAR_WINDOW> = {
  options: {
    limit: ["Units per window", 1_000],
    per: ["Length of a window", "month"],
    startsOn: [
      "First day of each window. Of a week: monday (the default) to sunday. Of a month: 1 to 31, or its last day if " +
        "it is shorter. Of a year: month and day, as in 04-01",
      15,
    ],
    startsAt: ["Local time of day at which each window starts; midnight by default", "14:30"],
    timeZone: [
      "Time zone of the days: a name, or an offset as in UTC+05:30; UTC by default",
      "Europe/Berlin",
    ],
    keepPrevious: ["Whether usage also returns the total of the window before", true],
  },
  describe({ limit, per, timeZone }, { startsOn, startsAt }) {
    const day = typeof startsOn === "number" ? `day ${startsOn}` : startsOn;
    const start = [day, startsAt].filter(Boolean).join(" at ");
    return `${limit} per ${per}${start && ` from ${start}`} in ${timeZone}`;
  },
};

/**
 * Creates a calendar window: at most `limit` units per day, week, month or year, in the local time of a time zone.
 * Bursts on both sides of a boundary can take 2 × limit within one window's length.
 * @throws TidegateError INVALID_OPTION naming the option.
 * @example
 * const policy = { limits: [calendarWindow({ limit: 10_000, per: "month", timeZone: "Europe/Paris" })] };
 */
export function calendarWindow<Unit extends string = never>(
  options: CalendarWindowOptions<Unit>,
): { readonly algorithm: "calendar-window" } & CalendarWindowOptions<NoInfer<Unit>> {
  compileWith(CALENDAR_WINDOW, "calendarWindow", options);
  return { algorithm: "calendar-window", ...options };
}

/** Checks the first day of calendar windows. Returns undefined for the usual one. */
function readStart(period: CalendarPeriod, value: unknown): CalendarStart | undefined {
  if (value === undefined || value === USUAL_STARTS[period]) return undefined;
  switch (period) {
    case "day":
      throw optionError("startsOn", "left out for days", value);
    case "week":
      return validateWord("startsOn", value, WEEKDAYS);
    case "month":
      return validateNumber("startsOn", value, { min: 1, max: 31, whole: true });
    case "year":
      if (typeof value === "string" && DAY_OF_YEAR.test(value)) return value;
      throw optionError("startsOn", 'month and day of each year, such as "04-01"', value);
  }
}

/** Month and day. February has 28 days, because each year must have the day. */
const DAY_OF_YEAR =
  /^(?:(?:0[1-9]|1[0-2])-(?:0[1-9]|1\d|2[0-8])|(?:0[13-9]|1[0-2])-(?:29|30)|(?:0[13578]|1[02])-31)$/;
