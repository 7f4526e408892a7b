// Form fields for a list of limits. The service validates the values.

import { useRef, useState } from "preact/hooks";
import { withValue } from "./components.js";
import { html } from "./html.js";

/** @import { LimitDefinition } from "../../../../node/resources.ts" */

const MAX_LIMITS = 8;
const EXCEEDED = html`<span class="badge bad">exceeded</span>`;
const WINDOW = ["limit", "window", "name", "soft"];

/** The options of each algorithm, as in config/read-limits.ts. @type {Record<string, string[]>} */
const ALGORITHMS = {
  "token-bucket": ["capacity", "refill", "name", "soft"],
  "fixed-window": WINDOW,
  "sliding-window": WINDOW,
  "sliding-log": WINDOW,
  "leaky-bucket": ["rate", "queue", "name"],
  "calendar-window": ["limit", "per", "startsOn", "timeZone", "name", "soft"],
  concurrency: ["limit", "lease", "name"],
  burst: ["rate", "upTo", "for", "name"],
};

/** Required options have an example. @type {Record<string, { label: string, example?: string, isNumber?: true }>} */
const OPTIONS = {
  capacity: { label: "Capacity", example: "100", isNumber: true },
  refill: { label: "Refill", example: "10/s" },
  limit: { label: "Limit", example: "1000", isNumber: true },
  window: { label: "Window", example: "1m" },
  rate: { label: "Rate", example: "10/s" },
  queue: { label: "Queue", example: "50", isNumber: true },
  per: { label: "Per", example: "month" },
  startsOn: { label: "Starts on", isNumber: true },
  timeZone: { label: "Time zone" },
  lease: { label: "Lease", example: "30s" },
  upTo: { label: "Up to", example: "150/s" },
  for: { label: "For", example: "5s" },
  name: { label: "Name" },
};

/** @param {{ initial: readonly LimitDefinition[], exceeded?: number }} props */
export function LimitFields({ initial, exceeded }) {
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
      <${Limit} limit=${limit} index=${index} />
      ${rows.length > 1 && button}
    </fieldset>`;
  });
  return html`${limits}
    <div><button type="button" ref=${addButton} aria-disabled=${isFull} onClick=${add}>Add a limit</button></div>`;
}

/** @param {{ limit: LimitDefinition, index: number }} props */
function Limit({ limit, index }) {
  const [algorithm, setAlgorithm] = useState(String(limit.algorithm));
  const fields = ALGORITHMS[algorithm]?.map((option) => {
    const name = `${index}.${option}`;
    if (option === "soft") {
      return html`<label class="choice" key=${option}>
        <input type="checkbox" name=${name} defaultChecked=${limit.soft} />Soft: flag, but admit
      </label>`;
    }
    const { label, example } = OPTIONS[option] ?? {};
    return html`<label key=${option}>${label}
      <input name=${name} defaultValue=${limit[option]} required=${example !== undefined}
        placeholder=${example ? `e.g. ${example}` : "optional"} />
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
    for (const option of ALGORITHMS[String(algorithm)] ?? []) {
      const text = String(fields.get(`${index}.${option}`) ?? "").trim();
      const isNumber = OPTIONS[option]?.isNumber && /^\d+([,_]\d{3})*$/.test(text);
      if (isNumber) limit[option] = Number(text.replace(/\D/g, ""));
      else if (text !== "") limit[option] = option === "soft" ? true : text;
    }
    return limit;
  });
}
