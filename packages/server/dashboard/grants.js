// The grants of a key, and the form that adds one.

import { undoForm } from "./changes-page.js";
import { Byline, Card, Facts, Key } from "./components.js";
import { withLocalTimes } from "./format.js";
import { html } from "./html.js";
import { useMayChange, useService } from "./service.js";

/** @import { Explanation } from "../src/node/resources.ts" */

/** Only a key with a calendar window has the button. @param {{ explanation: Explanation }} props */
export function GrantButton({ explanation: { policy, key, revision, definitions, limitName } }) {
  const { open } = useService();
  const windows = definitions.filter(({ algorithm }) => algorithm === "calendar-window");
  const content = html`<${Facts} of=${{ Policy: policy, Key: html`<${Key} value=${key} />` }} />
    <div class="split">
      <label>Units<input name="units" type="number" min="1" required /></label>
      <label>Limit
        <select name="limit">
          ${windows.map(({ name }) => html`<option selected=${name === limitName}>${name}</option>`)}
        </select>
      </label>
    </div>
    <label>End of the billing period (optional)<input name="periodEnd" type="datetime-local" /></label>
    <p class="muted">The key gets these units on top of its limit, until the end of the present period.</p>`;
  const openForm = () => {
    // If the answer is lost, sending the form again must not grant twice.
    const id = crypto.getRandomValues(new Uint32Array(2)).join("-");
    open({
      title: "Grant extra units",
      action: "Grant",
      content,
      method: "POST",
      path: `policies/${policy}/grants`,
      revision,
      read: (fields) => ({
        key,
        id,
        units: Number(fields.get("units")),
        limit: fields.get("limit"),
        periodEnd: fields.get("periodEnd")
          ? new Date(`${fields.get("periodEnd")}`).toISOString()
          : undefined,
      }),
    });
  };
  return windows.length > 0 && html`<button onClick=${openForm}>Grant units</button>`;
}

/** @param {{ explanation: Explanation }} props */
export function Grants({ explanation: { grants, policy, revision } }) {
  const { open } = useService();
  const mayChange = useMayChange()(policy);
  const rows = grants?.map(
    (grant) => html`<li key=${grant.id} class="entry">
      <div><p class="lead">${withLocalTimes(grant.summary)}</p><${Byline} origin=${grant} /></div>
      ${mayChange && html`<button onClick=${() => open(undoForm(grant, revision))}>Undo</button>`}
    </li>`,
  );
  return rows && html`<${Card} title="Grants"><ul class="rows">${rows}</ul><//>`;
}
