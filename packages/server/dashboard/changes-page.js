// The record of changes, with undo.

import {
  Byline,
  Card,
  Facts,
  Key,
  KeyLink,
  Loading,
  PageHead,
  PolicyLink,
  ProblemNotice,
  useSearch,
} from "./components.js";
import { plural, withLocalTimes } from "./format.js";
import { html } from "./html.js";
import { currentRange, RangePicker } from "./range.js";
import { useMayChange, useService } from "./service.js";

/** @import { ChangeEntry, ChangeList } from "../src/node/resources.ts" */

export function ChangesPage() {
  const { open, version } = useService();
  const mayChange = useMayChange();
  /** @type {ReturnType<typeof useSearch<ChangeList>>} */
  const { data, problem, field, rows } = useSearch(
    "changes",
    version,
    "Filter changes",
    currentRange(),
  );
  const head = html`<${PageHead} title="Changes" note="Changes made at run time, newest first" />
    <${RangePicker} present="All" />`;
  if (data === undefined) return html`${head}<${Loading} problem=${problem} />`;
  const undone = new Set(data.changes.map(({ undoes }) => undoes));
  /** @param {ChangeEntry} change */
  const row = (change) => html`<li key=${change.id} class="entry">
    <div>
      <div class="actions">
        <span class="muted">#${change.revision}</span>
        <span class="badge">${change.kind}</span>
        <${PolicyLink} name=${change.policy} />
        ${change.key && html`<span class="muted">›</span><${KeyLink} policy=${change.policy} value=${change.key} />`}
        ${change.undoes && html`<span class="badge accent">${describeUndo(change)}</span>`}
        ${undone.has(change.id) && html`<span class="badge">undone</span>`}
        ${change.conflict && html`<span class="badge warn">replaced after a partition</span>`}
      </div>
      <p class="lead">${withLocalTimes(change.summary)}</p>
      <${Byline} origin=${change} />
      <details>
        <summary>Before and after</summary>
        <${Facts} of=${{ Before: definition(change.before), After: definition(change.after) }} />
      </details>
    </div>
    ${
      change.canUndo &&
      mayChange(change.policy) &&
      html`<button onClick=${() => open(undoForm(change, data.revision))}>Undo</button>`
    }
  </li>`;
  return html`${head}<${ProblemNotice} problem=${problem} />
    <${Card} title=${plural(data.total, "change")} aside=${field}>
      ${rows(data.changes.map(row), "No changes found.")}
    <//>`;
}

/** @param {ChangeEntry} change @param {number} revision @returns {import("./service.js").Form} */
export function undoForm(change, revision) {
  const facts = {
    Policy: change.policy,
    Key: change.key && html`<${Key} value=${change.key} />`,
    Change: withLocalTimes(change.summary),
    "Back to": change.before === null ? `no ${change.kind}` : definition(change.before),
  };
  return {
    title: `Undo change #${change.revision}`,
    action: "Undo",
    content: html`<${Facts} of=${facts} />`,
    method: "POST",
    path: `changes/${encodeURIComponent(change.id)}/undo`,
    revision,
  };
}

/** @param {ChangeEntry} change */
const describeUndo = ({ undoesRevision }) =>
  undoesRevision ? `undoes #${undoesRevision}` : "undo";

/** @param {ChangeEntry["before"]} value */
const definition = (value) =>
  value === null ? "none" : html`<pre>${asText(value, "\n").trim() || "no counts are known"}</pre>`;

/** Similar to the configuration file, with one line for each limit. @param {unknown} value @returns {string} */
function asText(value, separator = ", ") {
  if (Array.isArray(value)) return value.map((item) => `\n- ${asText(item)}`).join("");
  if (typeof value !== "object" || value === null) return String(value);
  return Object.entries(value)
    .map(([name, inner]) => `${name}: ${asText(inner)}`)
    .join(separator);
}
