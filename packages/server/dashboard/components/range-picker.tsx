// Lets the user choose the time range of a page: none, a preset, or two times.

import { useState } from "preact/hooks";
import { MINUTE_MS } from "../format.ts";
import { linkToRange, parseRoute } from "../routes.ts";
import { currentRange, lastMinutes, PRESETS, rangeBetween, toIsoMinute } from "../time-range.ts";
import { withFields } from "./form-events.ts";

export function RangePicker({ noRangeLabel = "Now" }: { noRangeLabel?: string }) {
  const range = currentRange();
  const preset = parseRoute(location.hash).query.get("last");
  const isCustom = range !== undefined && !preset;
  const choices = new Set(range && preset ? [...PRESETS, preset] : PRESETS);

  return (
    <div class="range">
      <nav aria-label="Time range">
        <a href={linkToRange({})} aria-current={range === undefined && "page"}>
          {noRangeLabel}
        </a>
        {Array.from(choices, (last) => (
          <a href={linkToRange({ last })} aria-current={last === preset && "page"}>
            {last}
          </a>
        ))}
      </nav>
      <details open={isCustom}>
        <summary>Custom</summary>
        <form class="actions" onSubmit={withFields(showCustomRange)}>
          <TimeField name="From" initialTime={(range ?? lastMinutes(60)).from} />
          <TimeField name="To" initialTime={range?.to ?? toIsoMinute(Date.now() + MINUTE_MS)} />
          <button type="submit">Show</button>
        </form>
      </details>
      {preset && !range && (
        <p class="notice warn" role="alert">
          “{preset}” is not a time range, such as 2h. This page shows “{noRangeLabel}”.
        </p>
      )}
    </div>
  );
}

/** Accepts the two times in either order. */
function showCustomRange(fields: FormData) {
  const times = ["From", "To"].map((name) => Date.parse(String(fields.get(name))));
  location.hash = linkToRange(rangeBetween(Math.min(...times), Math.max(...times)));
}

function TimeField({ name, initialTime }: { name: string; initialTime: string }) {
  // The time advances between renders, and must not overwrite the user's input.
  const [date] = useState(new Date(initialTime));
  const localDate = new Date(date.getTime() - date.getTimezoneOffset() * MINUTE_MS);
  // The URL may have an invalid time, for which toJSON() returns null.
  const value = localDate.toJSON()?.slice(0, "YYYY-MM-DDThh:mm".length);

  return (
    <input
      type="datetime-local"
      class="time"
      name={name}
      aria-label={name}
      required
      defaultValue={value}
    />
  );
}
