// The time range of a page. It is in the URL: `last=24h`, `from` and `to`, or `at` from an alert.

import { useState } from "preact/hooks";
import { withFields } from "./components.js";
import { linkTo, pageOf } from "./format.js";
import { html } from "./html.js";

/** @typedef {{ from: string, to?: string }} Range Without `to`, it ends now. */

const MINUTE_MS = 60_000;
/** In minutes. */
const LAST = new Map([
  ["1h", 60],
  ["6h", 360],
  ["24h", 1_440],
  ["7d", 10_080],
]);

/** @param {number} ms */
const iso = (ms) => new Date(ms - (ms % MINUTE_MS)).toISOString().replace(".000", "");

/** @param {number} minutes @returns {Range} */
export const lastMinutes = (minutes) => ({ from: iso(Date.now() - minutes * MINUTE_MS) });

/** Returns the whole minutes that cover two times. @param {number} fromMs @param {number} toMs */
export const between = (fromMs, toMs) => ({ from: iso(fromMs), to: iso(toMs + MINUTE_MS - 1) });

/** Returns the range of an event, with some time before and after. @param {string} at @param {string} until */
export const around = (at, until = at) =>
  between(Date.parse(at) - 15 * MINUTE_MS, Date.parse(until) + 15 * MINUTE_MS);

/** Returns undefined for the present. @returns {Range | undefined} */
export function currentRange() {
  const { from, to, last = "", at } = Object.fromEntries(pageOf(location.hash).query);
  if (from) return { from, ...(to && { to }) };
  if (/^\d{1,11}$/.test(at ?? "")) return around(iso(1_000 * Number(at)));
  const minutes = LAST.get(last);
  return minutes === undefined ? undefined : lastMinutes(minutes);
}

/** Returns the URL of this page with another range. @param {Record<string, string>} range */
export function withRange(range) {
  const { page, query } = pageOf(location.hash);
  return linkTo(page, Object.fromEntries(query), range);
}

/** @param {{ present?: string }} props `present` labels the choice without a range. */
export function RangePicker({ present = "Now" }) {
  const range = currentRange();
  const chosen = range ? pageOf(location.hash).query.get("last") : present;
  const links = [present, ...LAST.keys()].map(
    (
      last,
    ) => html`<a href=${withRange(LAST.has(last) ? { last } : {})} aria-current=${last === chosen && "page"}>
      ${last}
    </a>`,
  );
  /** @param {FormData} fields */
  const submit = (fields) => {
    const times = [...fields.values()].map((value) => Date.parse(String(value)));
    location.hash = withRange(between(Math.min(...times), Math.max(...times)));
  };
  return html`<div class="range">
    <nav aria-label="Time range">${links}</nav>
    <details open=${!chosen}>
      <summary>Custom</summary>
      <form class="actions" onSubmit=${withFields(submit)}>
        <${TimeField} name="From" time=${(range ?? lastMinutes(60)).from} />
        <${TimeField} name="To" time=${range?.to ?? iso(Date.now() + MINUTE_MS)} />
        <button>Show</button>
      </form>
    </details>
  </div>`;
}

/** The clock must not overwrite an input. @param {{ name: string, time: string }} props */
function TimeField({ name, time }) {
  const [date] = useState(new Date(time));
  const local = new Date(date.getTime() - date.getTimezoneOffset() * MINUTE_MS);
  return html`<input type="datetime-local" class="time" name=${name} aria-label=${name} required
    defaultValue=${local.toJSON()?.slice(0, 16)} />`;
}
