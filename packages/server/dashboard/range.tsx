// The time range of a page. It is in the URL: `last=24h`, `from` and `to`, or `at` from an alert.

import { useState } from "preact/hooks";
import { withFields } from "./components.tsx";
import { linkTo, pageOf } from "./format.ts";

/** Without `to`, it ends now. */
interface Range {
  from: string;
  to?: string;
}

const MINUTE_MS = 60_000;
/** In minutes. */
const LAST = new Map([
  ["1h", 60],
  ["6h", 360],
  ["24h", 1_440],
  ["7d", 10_080],
]);

const iso = (ms: number) => new Date(ms - (ms % MINUTE_MS)).toISOString().replace(".000", "");

export const lastMinutes = (minutes: number): Range => ({
  from: iso(Date.now() - minutes * MINUTE_MS),
});

/** Returns the whole minutes that cover two times. */
export const between = (fromMs: number, toMs: number) => ({
  from: iso(fromMs),
  to: iso(toMs + MINUTE_MS - 1),
});

/** Returns the range of an event, with some time before and after. */
export const around = (at: string, until = at) =>
  between(Date.parse(at) - 15 * MINUTE_MS, Date.parse(until) + 15 * MINUTE_MS);

/** Returns undefined for the present. */
export function currentRange(): Range | undefined {
  const { from, to, last = "", at } = Object.fromEntries(pageOf(location.hash).query);
  if (from) return { from, ...(to && { to }) };
  if (/^\d{1,11}$/.test(at ?? "")) return around(iso(1_000 * Number(at)));

  const minutes = LAST.get(last);
  return minutes === undefined ? undefined : lastMinutes(minutes);
}

/** Returns the URL of this page with another range. */
export function withRange(range: Record<string, string>) {
  const { page, query } = pageOf(location.hash);
  return linkTo(page, Object.fromEntries(query), range);
}

/** `present` labels the choice without a range. */
export function RangePicker({ present = "Now" }: { present?: string }) {
  const range = currentRange();
  const chosen = range ? pageOf(location.hash).query.get("last") : present;

  const links = [present, ...LAST.keys()].map((last) => (
    <a href={withRange(LAST.has(last) ? { last } : {})} aria-current={last === chosen && "page"}>
      {last}
    </a>
  ));

  const submit = (fields: FormData) => {
    const times = [...fields.values()].map((value) => Date.parse(String(value)));
    location.hash = withRange(between(Math.min(...times), Math.max(...times)));
  };

  return (
    <div class="range">
      <nav aria-label="Time range">{links}</nav>
      <details open={!chosen}>
        <summary>Custom</summary>
        <form class="actions" onSubmit={withFields(submit)}>
          <TimeField name="From" time={(range ?? lastMinutes(60)).from} />
          <TimeField name="To" time={range?.to ?? iso(Date.now() + MINUTE_MS)} />
          <button type="submit">Show</button>
        </form>
      </details>
    </div>
  );
}

/** The clock must not overwrite an input. */
function TimeField({ name, time }: { name: string; time: string }) {
  const [date] = useState(new Date(time));
  const local = new Date(date.getTime() - date.getTimezoneOffset() * MINUTE_MS);

  return (
    <input
      type="datetime-local"
      class="time"
      name={name}
      aria-label={name}
      required
      defaultValue={local.toJSON()?.slice(0, 16)}
    />
  );
}
