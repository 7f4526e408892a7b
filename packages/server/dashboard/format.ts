// Numbers, durations and links as text.

const EXACT = new Intl.NumberFormat("en");
const SHORT = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });

export const exact = EXACT.format;
export const short = SHORT.format;

export const plural = (count: number, noun: string) =>
  `${exact(count)} ${noun}${count === 1 ? "" : "s"}`;

/** Never rounds to 0% or 100%. */
export function percent(part: number, whole: number) {
  if (part === 0) return "0%";
  if (part >= whole) return "100%";
  const value = (100 * part) / whole;
  return value < 1 ? "<1%" : `${Math.min(99, Math.round(value))}%`;
}

export function duration(ms: number) {
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  if (ms < 120_000) return `${Math.ceil(ms / 1_000)} s`;
  if (ms < 7_200_000) return `${Math.round(ms / 60_000)} min`;
  if (ms < 172_800_000) return `${Math.round(ms / 3_600_000)} h`;
  return `${exact(Math.round(ms / 86_400_000))} days`;
}

/** Returns a time in the browser's time zone. */
export function localTime(iso: string) {
  const date = new Date(iso);
  return date.toLocaleString("en-GB", {
    ...(date.getFullYear() !== new Date().getFullYear() && { year: "numeric" }),
    month: "short",
    day: "numeric",
    hour: "2-digit",
    minute: "2-digit",
    second: "2-digit",
    timeZoneName: "short",
  });
}

/** Converts the times in a sentence of the API. */
export const withLocalTimes = (sentence: string) =>
  sentence.replace(/\d{4}-\d\d-\d\dT[\d:.]+Z/g, localTime);

/** Splits the fragment of a URL. */
export function pageOf(hash: string) {
  const [path = ""] = hash.split("?", 1);
  return { page: path.slice(2), query: new URLSearchParams(hash.slice(path.length)) };
}

/** Whether a parameter of a query belongs to the time range. */
const isRange = ([name]: [string, string]) => ["from", "to", "last", "at"].includes(name);

/**
 * Returns the URL of a page. It is a fragment, so the service has a single document.
 * @param range by default, that of the current page
 */
export function linkTo(
  page: string,
  query: Record<string, string> = {},
  range?: Record<string, string>,
) {
  const kept = range ? Object.entries(range) : [...pageOf(location.hash).query].filter(isRange);
  const all = [...Object.entries(query).filter((entry) => !isRange(entry)), ...kept];
  return `#/${page}${all.length > 0 ? "?" : ""}${new URLSearchParams(all)}`;
}

/** Returns the other keys that an override for `key` matches, in words; undefined for none. */
export function otherMatches(key: string) {
  if (key.includes("*")) return "every key that matches this pattern; * stands for any text";
  const isNetwork = /^(\d+(\.\d+){3}|[\da-f]*:[\da-f]*:[^/]*)\/\d+$/i.test(key);
  return isNetwork ? "every IP address in this range" : undefined;
}
