// Form fields for a list of limits. The service validates the values.

import { useRef, useState } from "preact/hooks";
import { ALGORITHMS, MAX_LIMITS } from "tidegate/internal/options";
import { withValue } from "./components.js";
import { html } from "./html.js";

/** @import { Limit } from "tidegate" */

const EXCEEDED = html`<span class="badge bad">exceeded</span>`;

/** @param {unknown} algorithm */
const optionsOf = (algorithm) =>
  Object.entries(ALGORITHMS[/** @type {Limit["algorithm"]} */ (algorithm)]?.options ?? {});

/** Returns "Time zone" for "timeZone", and "TTL" for an abbreviation without vowels. @param {string} option */
function labelOf(option) {
  if (!/[aeiou]/.test(option)) return option.toUpperCase();
  const words = option.replace(/[A-Z]/g, " $&").toLowerCase();
  return words.charAt(0).toUpperCase() + words.slice(1);
}

/** @param {{ initial: readonly Partial<Limit>[], exceeded?: number, isOverride?: boolean }} props */
export function LimitFields({ initial, exceeded, isOverride = false }) {
  const [rows, setRows] = useState(initial.map((limit, id) => ({ limit, id })));
  const addButton = useRef(/** @type {HTMLElement | null} */ (null));
  const isFull = rows.length >= MAX_LIMITS;
  const add = () => {
    const id = (rows.at(-1)?.id ?? 0) + 1;
    if (!isFull) setRows([...rows, { id, limit: { algorithm: "fixed-window" } }]);
  };
  /** @param {number} id */
  const remove = (id) => {
    setRows(rows.filter((row) => row.id !== id));
    addButton.current?.focus();
  };
  const limits = rows.map(({ limit, id }, index) => {
    const button = html`<button type="button" onClick=${() => remove(id)}>Remove</button>`;
    return html`<fieldset class="limit" key=${id}>
      <legend>Limit ${index + 1} ${limit === initial[exceeded ?? -1] && EXCEEDED}</legend>
      <${OneLimit} limit=${limit} index=${index} isOverride=${isOverride} />
      ${rows.length > 1 && button}
    </fieldset>`;
  });
  return html`${limits}
    <div><button type="button" ref=${addButton} aria-disabled=${isFull} onClick=${add}>Add a limit</button></div>`;
}

/** @param {{ limit: Record<string, unknown>, index: number, isOverride: boolean }} props */
function OneLimit({ limit, index, isOverride }) {
  const [algorithm, setAlgorithm] = useState(String(limit.algorithm));
  // The bucket of a fair share belongs to the policy.
  const hidden = isOverride && algorithm === "fair-share" ? ["capacity", "refill"] : [];
  const shown = optionsOf(algorithm).filter(([option]) => !hidden.includes(option));
  const fields = shown.map(([option, { kind, required, description, example }]) => {
    const name = `${index}.${option}`;
    if (kind === "flag") {
      return html`<label class="choice" key=${option}>
        <input type="checkbox" name=${name} defaultChecked=${limit[option]} />
        ${labelOf(option)}: ${description.toLowerCase()}
      </label>`;
    }
    return html`<label key=${option}>${labelOf(option)}
      <input name=${name} defaultValue=${limit[option]} required=${required} title=${description}
        placeholder=${required ? `e.g. ${example}` : "optional"} />
    </label>`;
  });
  return html`<label>Algorithm
      <select name="algorithm" value=${algorithm} onChange=${withValue(setAlgorithm)}>
        ${Object.keys(ALGORITHMS).map((name) => html`<option>${name}</option>`)}
      </select>
    </label>
    ${fields}`;
}

/** Returns the limits in a form with LimitFields. @param {FormData} fields */
export function readLimits(fields) {
  return fields.getAll("algorithm").map((algorithm, index) => {
    /** @type {Record<string, unknown>} */
    const limit = { algorithm };
    for (const [option, { kind }] of optionsOf(algorithm)) {
      const text = String(fields.get(`${index}.${option}`) ?? "").trim();
      const isNumber = kind.startsWith("integer") && /^\d+([,_]\d{3})*$/.test(text);
      if (isNumber) limit[option] = Number(text.replace(/\D/g, ""));
      else if (text !== "") limit[option] = kind === "flag" ? true : text;
    }
    return limit;
  });
}
