// Converts between milliseconds since the epoch and ISO 8601.

/** The end of the year 9999. */
const MAX_MS = 253_402_300_799_999;

export function toIso(ms: number): string {
  return new Date(Math.min(ms, MAX_MS)).toISOString();
}

export function toMs(time: string | number): number {
  return typeof time === "number" ? time : Date.parse(time.trim());
}
