// Converts between milliseconds since the epoch and strings.

/** The end of the year 9999. */
const MAX_MS = 253_402_300_799_999;

export function toIso(ms: number): string {
  return new Date(Math.min(ms, MAX_MS)).toISOString();
}

/** Returns a time in the time zone of this process, to the second, such as "2027-01-31T04:00:00+01:00". */
export function toLocal(time: string): string {
  const offsetMs = -60_000 * new Date(time).getTimezoneOffset();
  const local = toIso(toMs(time) + offsetMs).slice(0, "2027-01-31T04:00:00".length);
  if (offsetMs === 0) return `${local}Z`;

  const hoursAndMinutes = toIso(Math.abs(offsetMs)).slice("1970-01-01T".length, -":00.000Z".length);
  return `${local}${offsetMs < 0 ? "-" : "+"}${hoursAndMinutes}`;
}

export function toMs(time: string | number): number {
  return typeof time === "number" ? time : Date.parse(time.trim());
}
