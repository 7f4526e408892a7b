// Reads a date with its time of day, as servers, databases and spreadsheets write it. `Date` does the calendar's part,
// but on its own it would guess at unknown forms, and take a time without a zone for a local one.

const MONTHS = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];

const YEAR = String.raw`(?<year>\d{4})`;
const MONTH = String.raw`(?<month>\d\d?)`;
const MONTH_NAME = String.raw`(?<month>${MONTHS.join("|")})[a-z]*\.?`;
const DAY = String.raw`(?<day>\d\d?)`;
const WEEKDAY = "(?:(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*,? )?";

/** 03/04/2026 is missing on purpose: it is in March in some countries, and in April in others. */
const DATES = [
  `${YEAR}[-/.]${MONTH}[-/.]${DAY}`, // 2026-01-31
  `${WEEKDAY}${DAY}[-/ ]${MONTH_NAME}[-/ ]${YEAR}`, // 31/Jan/2026
  `${WEEKDAY}${MONTH_NAME} ${DAY},? ${YEAR}`, // Jan 31, 2026
  String.raw`${DAY}\.${MONTH}\.${YEAR}`, // 31.01.2026
];
const FRACTION = String.raw`(?:[.,](?<fraction>\d+))?`;
const CLOCK = String.raw`(?<hour>\d\d?):(?<minute>\d\d)(?::(?<second>\d\d)${FRACTION})?(?:\s?(?<half>[ap])m)?`;
/** ISO 8601 without separators. The century tells it from a count of milliseconds. */
const COMPACT =
  String.raw`(?<year>(?:19|20)\d\d)(?<month>0[1-9]|1[0-2])(?<day>[0-3]\d)T?` +
  String.raw`(?<hour>[0-2]\d)(?<minute>[0-5]\d)(?:(?<second>[0-6]\d)${FRACTION})?`;
/** Go, JavaScript and Java add the zone's name to its offset. An abbreviation alone is ambiguous. */
const ZONE_NAME = String.raw`(?: [a-z]{3,5}| \([^()]+\)|\[[\w/+-]+\])?`;
const OFFSET = String.raw`(?:UTC|GMT)?(?<hours>[+-]\d\d)(?::?(?<minutes>\d\d))?${ZONE_NAME}`;
const ZONE = String.raw`(?:\s?(?:(?<utc>Z|UTC|GMT)|${OFFSET}))?`;

const FORMS = [
  ...DATES.map((date) => String.raw`${date}(?:[T:]|,?\s+(?:@ )?)${CLOCK}${ZONE}`),
  `${COMPACT}${ZONE}`,
  `${WEEKDAY}${MONTH_NAME} +${DAY} ${CLOCK}${ZONE} ${YEAR}`, // Sat Jan 31 12:00:00 UTC 2026
].map((form) => new RegExp(`^${form}$`, "i"));
const UNCLEAR_DATE = /^\d\d?[-/]\d\d?[-/]\d\d(?:\d\d)?\b/;

/** The parts of a time in the notation of RFC 3339. Their ranges are not checked. */
export interface TimeText {
  /** "2026-01-31T12:00" */
  readonly minute: string;
  /** "07" or "07.25" */
  readonly seconds: string;
  /** "Z" or "+01:00"; undefined if the text has no zone. */
  readonly offset: string | undefined;
}

/** Returns undefined if the text is not clearly a date with a time. */
export function readTimeText(text: string): TimeText | undefined {
  for (const form of FORMS) {
    const groups = form.exec(text)?.groups;
    if (groups !== undefined) return toTimeText(groups);
  }
  return undefined;
}

/** Returns the remedy for a date such as 03/04/2026; undefined for any other value. */
export function adviseOnDate(value: unknown): string | undefined {
  const isUnclear = typeof value === "string" && UNCLEAR_DATE.test(value);
  return isUnclear ? "the day or the month may come first, so write the year first" : undefined;
}

function toTimeText(groups: Record<string, string | undefined>): TimeText {
  const { year, month = "", day = "", hour = "", minute, second = "00", fraction, half } = groups;
  const { utc, hours, minutes = "00" } = groups;

  const monthNumber = month.length > 2 ? MONTHS.indexOf(month.toLowerCase()) + 1 : month;
  const hourOfDay = half ? (Number(hour) % 12) + (half.toLowerCase() === "p" ? 12 : 0) : hour;
  return {
    minute: `${year}-${twoDigits(monthNumber)}-${twoDigits(day)}T${twoDigits(hourOfDay)}:${minute}`,
    seconds: fraction ? `${second}.${fraction}` : second,
    offset: utc ? "Z" : hours && `${hours}:${minutes}`,
  };
}

function twoDigits(value: string | number): string {
  return String(value).padStart(2, "0");
}
