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

/** @typedef {Record<string, any>} Written A limit as it is written. */

/**
 * The limits from `kept` onwards can be removed. Only the limit that denies is unfolded, if there is one.
 * @param {{ initial: readonly Written[], exceeded?: number, kept?: number, isOverride?: boolean }} props
 */
export function LimitFields({ initial, exceeded = -1, kept = 0, isOverride = false }) {
  const [ids, setIds] = useState([...initial.keys()]);
  const addButton = useRef(/** @type {HTMLElement | null} */ (null));
  const isFull = ids.length >= MAX_LIMITS;
  const add = () => isFull || setIds([...ids, Math.max(initial.length, ...ids) + 1]);
  /** @param {number} id */
  const remove = (id) => {
    setIds(ids.filter((other) => other !== id));
    addButton.current?.focus();
  };
  const limits = ids.map((id) => {
    const limit = initial[id] ?? { algorithm: "fixed-window" };
    const button = html`<button type="button" onClick=${() => remove(id)}>Remove</button>`;
    return html`<details class="limit" key=${id} open=${exceeded < 0 || id === exceeded || !initial[id]}>
      <summary>${titleOf(initial[id], id)} ${id === exceeded && EXCEEDED}</summary>
      <input type="hidden" name="limit" value=${id} />
      <${OneLimit} limit=${limit} id=${id} isOverride=${isOverride} isNew=${!initial[id]} />
      ${ids.length > 1 && id >= kept && button}
    </details>`;
  });
  return html`${limits}
    <div><button type="button" ref=${addButton} aria-disabled=${isFull} onClick=${add}>Add a limit</button></div>`;
}

/** @param {Written | undefined} limit @param {number} id */
const titleOf = (limit, id) =>
  limit ? `Limit ${limit.name ? `“${limit.name}”` : id + 1}` : "New limit";

/** @param {{ limit: Written, id: number, isOverride: boolean, isNew: boolean }} props */
function OneLimit({ limit, id, isOverride, isNew }) {
  const [algorithm, setAlgorithm] = useState(String(limit.algorithm));
  /** @param {ReturnType<typeof optionsOf>[number]} entry */
  const field = ([option, { kind, required, description, example }]) => {
    const name = `${id}.${option}`;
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
  };
  // Without a name, a new limit of an override would replace one.
  /** @type {ReturnType<typeof optionsOf>} */
  const all = optionsOf(algorithm).map(([option, rule]) => [
    option,
    option === "name" && isOverride && isNew ? { ...rule, required: true } : rule,
  ]);
  const main = all.filter(([, { required }]) => required);
  return html`<div class="fields">${main.map(field)}</div>
    <details open=${isNew}><summary>More options</summary><div class="fields">
      <label>Algorithm
        <select name="${id}.algorithm" value=${algorithm} onChange=${withValue(setAlgorithm)}>
          ${Object.keys(ALGORITHMS).map((name) => html`<option>${name}</option>`)}
        </select>
      </label>
      ${all.filter((entry) => !main.includes(entry)).map(field)}
    </div></details>`;
}

/**
 * Returns the limits in a form with LimitFields, by their index in `initial`. An untouched field keeps its value.
 * @param {FormData} fields @param {readonly Written[]} initial
 */
export function readLimits(fields, initial) {
  /** @type {Map<number, Written>} */
  const limits = new Map();
  for (const id of fields.getAll("limit").map(Number)) {
    /** @type {Written} */
    const limit = { algorithm: fields.get(`${id}.algorithm`) };
    for (const [option, { kind }] of optionsOf(limit.algorithm)) {
      const text = String(fields.get(`${id}.${option}`) ?? "").trim();
      const before = initial[id]?.[option];
      const isNumber = kind.startsWith("integer") && /^\d+([,_]\d{3})*$/.test(text);
      if (text === String(before || "") && before !== 0) limit[option] = before;
      else if (isNumber) limit[option] = Number(text.replace(/\D/g, ""));
      else if (text !== "") limit[option] = kind === "flag" ? true : text;
    }
    limits.set(id, limit);
  }
  return limits;
}

/**
 * Returns "capacity 10 → 50" for each option that differs. @param {Written | undefined} before @param {Written} after
 */
export function changedOptions(before, after) {
  return ["algorithm", ...optionsOf(after.algorithm).map(([option]) => option)]
    .filter((option) => before?.[option] !== after[option])
    .map(
      (option) =>
        `${option} ${before ? `${before[option] ?? "none"} → ` : ""}${after[option] ?? "none"}`,
    );
}

/**
 * Returns a line for each limit that differs. @param {readonly Written[]} before @param {Map<number, Written>} after
 */
export function describeDifference(before, after) {
  return [...new Set([...before.keys(), ...after.keys()])].flatMap((id) => {
    const limit = after.get(id);
    const words = limit ? changedOptions(before[id], limit).join(", ") : "removed";
    return words ? `${titleOf(before[id], id)}: ${words}` : [];
  });
}
