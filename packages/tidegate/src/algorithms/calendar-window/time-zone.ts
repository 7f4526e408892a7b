// Time zones: which names are valid, how far a zone is ahead of UTC, and at which instant its clocks show a local time.
// The rules of the zones come from the platform's Intl. All times in this file are whole seconds.

export const DAY_SECONDS = 86_400;

/** Returns by how many seconds local time is ahead of UTC, at a time in seconds since the epoch. */
export type OffsetAt = (seconds: number) => number;

/** The IANA names with three letters. Intl accepts others, but they mislead: its BST is the time of Bangladesh. */
const THREE_LETTERS = /^(cet|eet|est|gmt|hst|met|mst|prc|roc|rok|uct|utc|wet)$/i;

/** Printable ASCII without spaces, beginning with a letter. */
const ZONE_NAME = /^[a-z][!-~]*$/i;

/** Such as "UTC+05:30" or "GMT-3". */
const FIXED_OFFSET = /^(?:utc|gmt)(?<sign>[+-])(?<hours>\d\d?)(?::(?<minutes>[0-5]\d))?$/i;
const MAX_OFFSET_SECONDS = 14 * 3_600;

/** The offset in a date that Intl has formatted, such as "1/1/1890, GMT+00:53:28". An offset of 0 may be only "GMT". */
const FORMATTED_OFFSET = /GMT(?<sign>\D)?(?<hours>\d\d)?:?(?<minutes>\d\d)?:?(?<seconds>\d\d)?/;

/**
 * Whether `value` is an IANA time zone that the platform supports ("Europe/Berlin", "UTC", in upper or lower case), or
 * a fixed offset such as "UTC+05:30". Bare offsets ("+02:00") and abbreviations ("PST") are rejected.
 *
 * Store the name as it was given. Intl resolves it differently on different versions of the platform, sometimes to an
 * outdated name (Asia/Calcutta for Asia/Kolkata).
 */
export function isTimeZone(value: unknown): value is string {
  if (typeof value !== "string" || !ZONE_NAME.test(value)) return false;

  const offset = parseFixedOffset(value);
  if (offset !== undefined) return Math.abs(offset) <= MAX_OFFSET_SECONDS;
  if (value.length === 3 && !THREE_LETTERS.test(value)) return false;

  try {
    getZoneFormat(value);
    return true;
  } catch {
    return false;
  }
}

/** @param timeZone a name that isTimeZone() accepts. */
export function createOffsets(timeZone: string): OffsetAt {
  const fixed = parseFixedOffset(timeZone);
  if (fixed !== undefined) return () => fixed;

  // Intl has no call that returns an offset, so format the instant and parse the string.
  const format = getZoneFormat(timeZone);
  return (seconds) => parseFormattedOffset(format.format(seconds * 1_000));
}

function parseFormattedOffset(formatted: string): number {
  const { sign, hours = 0, minutes = 0, seconds = 0 } = FORMATTED_OFFSET.exec(formatted)!.groups!;
  const offset = 3_600 * Number(hours) + 60 * Number(minutes) + Number(seconds);
  // Any other sign is a minus. `-offset` would turn 0 into -0.
  return sign === "+" ? offset : 0 - offset;
}

/**
 * Returns the second since the epoch at which the zone's clocks first show `local`. If a clock change skips that time,
 * it returns the moment of the change.
 * @param local a reading of those clocks, in seconds from 1970-01-01 00:00.
 */
export function instantOfLocalTime(local: number, offsetAt: OffsetAt): number {
  // Every offset is under 24 hours, so the result is within a day of `local`. In these two days, the offset changes at
  // most once: no zone has changed it twice within three days since 1900.
  const from = local - DAY_SECONDS;
  const to = local + DAY_SECONDS;
  const oldOffset = offsetAt(from);
  const newOffset = offsetAt(to);
  if (oldOffset === newOffset) return local - oldOffset;

  const changedAt = findChange({ from, to }, oldOffset, offsetAt);
  const isBeforeChange = local - oldOffset < changedAt;
  return isBeforeChange ? local - oldOffset : Math.max(local - newOffset, changedAt);
}

/** Binary search for the first second without `oldOffset`. The zone has that offset at `from`, but not at `to`. */
function findChange(
  { from, to }: { from: number; to: number },
  oldOffset: number,
  offsetAt: OffsetAt,
): number {
  let unchanged = from;
  let changed = to;
  while (changed - unchanged > 1) {
    const middle = Math.floor((unchanged + changed) / 2);
    if (offsetAt(middle) === oldOffset) {
      unchanged = middle;
    } else {
      changed = middle;
    }
  }
  return changed;
}

/** Returns by how many seconds a fixed offset is ahead of UTC; undefined for any other string. */
function parseFixedOffset(timeZone: string): number | undefined {
  if (timeZone === "UTC") return 0;

  const parts = FIXED_OFFSET.exec(timeZone)?.groups;
  if (parts === undefined) return undefined;

  const { sign, hours, minutes = 0 } = parts;
  const seconds = Number(hours) * 3_600 + Number(minutes) * 60;
  return sign === "-" ? -seconds : seconds;
}

/** A format takes far longer to create than a limit. The keys are zones in lower case, so there are some hundred. */
const formats = new Map<string, Intl.DateTimeFormat>();

/** @throws RangeError if the platform has no such zone. */
function getZoneFormat(timeZone: string): Intl.DateTimeFormat {
  const cached = formats.get(timeZone.toLowerCase());
  if (cached !== undefined) return cached;

  const format = new Intl.DateTimeFormat("en-US", { timeZone, timeZoneName: "longOffset" });
  formats.set(timeZone.toLowerCase(), format);
  return format;
}
