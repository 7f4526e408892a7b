// Numbers, durations and times as text.

// The service words its sentences with the same function, and a page shows both.
export { formatDuration } from "../src/base/words.ts";

const SECOND_MS = 1_000;
export const MINUTE_MS = 60 * SECOND_MS;

export const toSeconds = (iso: string) => Date.parse(iso) / SECOND_MS;

/** Formats 12345 as "12,345". */
export const formatExact = new Intl.NumberFormat("en").format;

/** Formats 12345 as "12.3K". */
export const formatShort = new Intl.NumberFormat("en", {
  notation: "compact",
  maximumSignificantDigits: 3,
}).format;

export const plural = (count: number, noun: string) =>
  `${formatExact(count)} ${noun}${count === 1 ? "" : "s"}`;

/** Never rounds to 0% or 100%. */
export function formatPercent(count: number, total: number) {
  if (count === 0) return "0%";
  if (count >= total) return "100%";

  const percent = (100 * count) / total;
  return percent < 1 ? "<1%" : `${Math.min(99, Math.round(percent))}%`;
}

/** Formats a time, by default in the browser's time zone. Omits the current year. */
export function formatTime(iso: string, timeZone?: string) {
  const date = new Date(iso);
  const isThisYear = date.getFullYear() === new Date().getFullYear();

  return date.toLocaleString("en-GB", {
    year: isThisYear ? undefined : "numeric",
    month: "short",
    day: "numeric",
    hour: "2-digit",
    minute: "2-digit",
    second: "2-digit",
    timeZone,
    timeZoneName: "short",
  });
}

/** For a time of the history, which does not have its seconds. */
export const formatMinute = (iso: string) => formatTime(iso).replace(/(?<=\d\d:\d\d):\d\d/, "");

/** Converts the ISO times in a sentence of the API to the browser's time zone. One in quotes is a value to copy. */
export const withLocalTimes = (sentence: string) =>
  sentence.replace(/(?<!")\d{4}-\d\d-\d\dT[\d:.]+Z/g, (iso) => formatTime(iso));
