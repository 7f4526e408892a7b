// Formats the times of a replay as its log has them. Without dates, they count from the first request.

import { parseInstant, readOffset } from "../logs/parse-instant.ts";

export const DAY_MS = 86_400_000;

interface Recording {
  readonly start?: string | undefined;
}

/** Returns a time of the traffic on the clock of the log, as if that were UTC. */
export function localMs({ start }: Recording, atMs: number): number {
  return start === undefined
    ? atMs
    : parseInstant(start.slice(0, -readOffset(start).length))! + atMs;
}

/** Returns "2026-01-31 12:00:00", or "day 1 12:00:00". */
export function formatTime(recording: Recording, atMs: number): string {
  const [date, time] = new Date(localMs(recording, atMs)).toISOString().split(/[T.]/);
  return `${recording.start ? date : `day ${Math.floor(atMs / DAY_MS) + 1}`} ${time}`;
}

/** Returns the start and the end, with the offset from UTC if the log has one. */
export function formatPeriod(recording: Recording, endMs: number): string {
  const offset = readOffset(recording.start).replace("Z", "");
  return `${formatTime(recording, 0)} to ${formatTime(recording, endMs)} ${offset}`.trim();
}

/** Returns "90 s", "16.9 h", and so on. */
export function formatLength(ms: number): string {
  const units = [
    ["days", DAY_MS],
    ["h", 3_600_000],
    ["min", 60_000],
  ] as const;
  const [name, unitMs] = units.find(([, size]) => ms >= 2 * size) ?? ["s", 1_000];
  return `${Number((ms / unitMs).toPrecision(3))} ${name}`;
}
