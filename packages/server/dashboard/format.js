// Numbers, durations and links as text.

const EXACT = new Intl.NumberFormat("en");
const SHORT = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });

export const exact = EXACT.format;
export const short = SHORT.format;

/** @param {number} count @param {string} noun */
export const plural = (count, noun) => `${exact(count)} ${noun}${count === 1 ? "" : "s"}`;

/** Never rounds to 0% or 100%. @param {number} part @param {number} whole */
export function percent(part, whole) {
  if (part === 0) return "0%";
  if (part >= whole) return "100%";
  const value = (100 * part) / whole;
  return value < 1 ? "<1%" : `${Math.min(99, Math.round(value))}%`;
}

/** @param {number} ms */
export function duration(ms) {
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  if (ms < 120_000) return `${Math.ceil(ms / 1_000)} s`;
  if (ms < 7_200_000) return `${Math.round(ms / 60_000)} min`;
  if (ms < 172_800_000) return `${Math.round(ms / 3_600_000)} h`;
  return `${exact(Math.round(ms / 86_400_000))} days`;
}

/** Returns a time in the browser's time zone. @param {string} iso */
export function localTime(iso) {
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

/** Converts the times in a sentence of the API. @param {string} sentence */
export const withLocalTimes = (sentence) =>
  sentence.replace(/\d{4}-\d\d-\d\dT[\d:.]+Z/g, localTime);

/** Splits the fragment of a URL. @param {string} hash */
export function pageOf(hash) {
  const [path = ""] = hash.split("?", 1);
  return { page: path.slice(2), query: new URLSearchParams(hash.slice(path.length)) };
}

/** @param {[string, string]} entry of a query */
const isRange = ([name]) => ["from", "to", "last", "at"].includes(name);

/**
 * Returns the URL of a page. It is a fragment, so the service has a single document.
 * @param {string} page
 * @param {Record<string, string>} query
 * @param {Record<string, string>} [range] by default, that of the current page
 */
export function linkTo(page, query = {}, range = undefined) {
  const kept = range ? Object.entries(range) : [...pageOf(location.hash).query].filter(isRange);
  const all = [...Object.entries(query).filter((entry) => !isRange(entry)), ...kept];
  return `#/${page}${all.length > 0 ? "?" : ""}${new URLSearchParams(all)}`;
}

/** Returns the other keys that an override for `key` matches, in words; undefined for none. @param {string} key */
export function otherMatches(key) {
  if (key.includes("*")) return "every key that matches this pattern; * stands for any text";
  const isNetwork = /^(\d+(\.\d+){3}|[\da-f]*:[\da-f]*:[^/]*)\/\d+$/i.test(key);
  return isNetwork ? "every IP address in this range" : undefined;
}
