// A ranking of keys. It pauses under the pointer or the focus, so that a click never hits another key.

import { useRef } from "preact/hooks";
import { Bar, Card, KeyLink, Rows } from "./components.js";
import { exact } from "./format.js";
import { html } from "./html.js";

/** @typedef {import("../../../../node/resources.ts").KeyCount & { policy?: string }} Ranked */

/**
 * Either the ranking has a policy, or each key has one.
 * @param {{ title: string, unit: string, tone: string, policy?: string, keys?: readonly Ranked[] }} props
 */
export function TopKeys({ title, unit, tone, policy, keys = [] }) {
  const element = useRef(/** @type {HTMLElement | null} */ (null));
  const shown = useRef(keys);
  const isPaused = element.current?.querySelector("li:hover, li:focus-within");
  if (!isPaused) shown.current = keys;
  const most = shown.current[0]?.count ?? 1;
  /** @param {Ranked} entry */
  const row = (entry) => html`<li key=${`${entry.policy} ${entry.key}`}>
    <div class="line">
      <${KeyLink} policy=${entry.policy ?? policy} value=${entry.key} />
      ${entry.policy && html`<span class="badge cut">${entry.policy}</span>`}
      <span class="number">${exact(entry.count)}</span>
    </div>
    <${Bar} share=${entry.count / most} tone=${tone} />
  </li>`;
  return html`<${Card} title=${title} aside=${isPaused ? "paused" : unit}>
    <div class="ranking" ref=${element}>
      <${Rows} items=${shown.current} row=${row} size=${10} empty="No keys in the last minute." />
    </div>
  <//>`;
}
