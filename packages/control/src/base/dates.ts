// Converts between milliseconds since the epoch and strings.

/** The end of the year 9999. */
const MAX_MS = 253_402_300_799_999;

export function toIso(ms: number): string {
  return new Date(Math.min(ms, MAX_MS)).toISOString();
}

/** Returns a time in the time zone of this process, to the second, such as "2027-01-31T04:00:00+01:00". */
export function toLocal(time: string): string {
  const minutes = -new Date(time).getTimezoneOffset();
  const offset = (minutes < 0 ? "-" : "+") + toIso(60_000 * Math.abs(minutes)).slice(11, 16);
  return toIso(toMs(time) + 60_000 * minutes).slice(0, 19) + (minutes === 0 ? "Z" : offset);
}

export function toMs(time: string | number): number {
  return typeof time === "number" ? time : Date.parse(time.trim());
}
