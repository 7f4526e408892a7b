// A ranking of keys. It pauses under the pointer or the focus, so that a click never hits another key.

import { useRef } from "preact/hooks";
import { DENIAL_WORDS } from "#words";
import { Bar, Card, Key, KeyLink, Rows } from "./components.js";
import { exact, plural } from "./format.js";
import { html } from "./html.js";

/** @typedef {{ key: string, count: number, policy?: string, limitName?: string }} Ranked */

/**
 * Either the ranking has a policy, or each key has one. `total` includes the keys that the ranking lacks.
 * @param {{ title: string, unit: string, tone: string, policy?: string, keys?: readonly Ranked[],
 *   total?: number, isHashed?: boolean }} props
 */
export function TopKeys({ title, unit, tone, policy, keys = [], total = 0, isHashed }) {
  const element = useRef(/** @type {HTMLElement | null} */ (null));
  const shown = useRef(keys);
  const isPaused = element.current?.querySelector("li:hover, li:focus-within");
  if (!isPaused) shown.current = keys;
  const rest = keys.reduce((left, { count }) => left - count, total);
  const max = shown.current[0]?.count ?? 1;
  /** @param {Ranked} entry */
  const row = (entry) => html`<li key=${`${entry.policy} ${entry.key}`}>
    <div class="line">
      ${
        isHashed
          ? html`<${Key} value=${entry.key} />`
          : html`<${KeyLink} policy=${entry.policy ?? policy} value=${entry.key} />`
      }
      ${entry.policy && !isLong(entry.policy) && html`<span class="badge cut">${entry.policy}</span>`}
      ${unit === "denials" && limitBadge(entry, entry.policy ?? policy)}
      <span class="number">${exact(entry.count)}</span>
    </div>
    ${isLong(entry.policy) && html`<div class="badge whole">${entry.policy}</div>`}
    <${Bar} share=${entry.count / max} tone=${tone} />
  </li>`;
  return html`<${Card} title=${title} aside=${isPaused ? "paused" : unit}>
    <div class="ranking" ref=${element}>
      <${Rows} items=${shown.current} row=${row} size=${10} empty="No keys in this range." />
    </div>
    ${rest > 0 && html`<p class="muted">${plural(rest, "more denial")} for keys that are not listed.</p>`}
  <//>`;
}

/** A long name has a line of its own, because the names of Envoy's rules differ only at their ends. */
const isLong = (name = "") => name.length > 20;

/** The only limit of a policy has the policy's name. @param {Ranked} entry @param {string | undefined} policy */
function limitBadge({ limitName = "" }, policy) {
  const words =
    DENIAL_WORDS.get(limitName) ?? (limitName && limitName !== policy && `by ${limitName}`);
  return words && html`<span class="badge bad cut">${words}</span>`;
}
