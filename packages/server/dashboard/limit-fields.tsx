// Form fields for a list of limits. The service validates the values.

import { useRef, useState } from "preact/hooks";
import type { Limit } from "tidegate";
import { ALGORITHMS, MAX_LIMITS } from "tidegate/internal/options";
import { withValue } from "./components.tsx";

const EXCEEDED = <span class="badge bad">exceeded</span>;

const optionsOf = (algorithm: unknown) =>
  Object.entries(ALGORITHMS[algorithm as Limit["algorithm"]]?.options ?? {});

/** The name of an option, and its rule. */
type Option = ReturnType<typeof optionsOf>[number];

/** Returns "Time zone" for "timeZone", and "TTL" for an abbreviation without vowels. */
function labelOf(option: string) {
  if (!/[aeiou]/.test(option)) return option.toUpperCase();
  const words = option.replace(/[A-Z]/g, " $&").toLowerCase();
  return words.charAt(0).toUpperCase() + words.slice(1);
}

/** A limit as it is written. */
// biome-ignore lint/suspicious/noExplicitAny: the form reads the options of any algorithm by name.
type Written = Record<string, any>;

interface LimitFieldsProps {
  initial: readonly Written[];
  exceeded?: number | undefined;
  kept?: number;
  isOverride?: boolean;
}

/** The limits from `kept` onwards can be removed. Only the limit that denies is unfolded, if there is one. */
export function LimitFields({
  initial,
  exceeded = -1,
  kept = 0,
  isOverride = false,
}: LimitFieldsProps) {
  const [ids, setIds] = useState([...initial.keys()]);
  const addButton = useRef<HTMLButtonElement>(null);
  const isFull = ids.length >= MAX_LIMITS;
  const add = () => isFull || setIds([...ids, Math.max(initial.length, ...ids) + 1]);

  const remove = (id: number) => {
    setIds(ids.filter((other) => other !== id));
    addButton.current?.focus();
  };

  const limits = ids.map((id) => {
    const limit = initial[id] ?? { algorithm: "fixed-window" };
    return (
      <details class="limit" key={id} open={exceeded < 0 || id === exceeded || !initial[id]}>
        <summary>
          {titleOf(initial[id], id)} {id === exceeded && EXCEEDED}
        </summary>
        <input type="hidden" name="limit" value={id} />
        <OneLimit limit={limit} id={id} isOverride={isOverride} isNew={!initial[id]} />
        {ids.length > 1 && id >= kept && (
          <button type="button" onClick={() => remove(id)}>
            Remove
          </button>
        )}
      </details>
    );
  });

  return (
    <>
      {limits}
      <div>
        <button type="button" ref={addButton} aria-disabled={isFull} onClick={add}>
          Add a limit
        </button>
      </div>
    </>
  );
}

const titleOf = (limit: Written | undefined, id: number) =>
  limit ? `Limit ${limit.name ? `“${limit.name}”` : id + 1}` : "New limit";

interface OneLimitProps {
  limit: Written;
  id: number;
  isOverride: boolean;
  isNew: boolean;
}

function OneLimit({ limit, id, isOverride, isNew }: OneLimitProps) {
  const [algorithm, setAlgorithm] = useState(String(limit.algorithm));

  const field = ([option, { kind, required, description, example }]: Option) => {
    const name = `${id}.${option}`;
    if (kind === "flag") {
      return (
        <label class="choice" key={option}>
          <input type="checkbox" name={name} defaultChecked={limit[option]} />
          {labelOf(option)}: {description.toLowerCase()}
        </label>
      );
    }

    return (
      <label key={option}>
        {labelOf(option)}
        <input
          name={name}
          defaultValue={limit[option]}
          required={required}
          title={description}
          placeholder={required ? `e.g. ${example}` : "optional"}
        />
      </label>
    );
  };

  // Without a name, a new limit of an override would replace one.
  const all = optionsOf(algorithm).map(
    ([option, rule]): Option => [
      option,
      option === "name" && isOverride && isNew ? { ...rule, required: true } : rule,
    ],
  );

  const main = all.filter(([, { required }]) => required);

  return (
    <>
      <div class="fields">{main.map(field)}</div>
      <details open={isNew}>
        <summary>More options</summary>
        <div class="fields">
          <label>
            Algorithm
            <select name={`${id}.algorithm`} value={algorithm} onChange={withValue(setAlgorithm)}>
              {Object.keys(ALGORITHMS).map((name) => (
                <option>{name}</option>
              ))}
            </select>
          </label>
          {all.filter((entry) => !main.includes(entry)).map(field)}
        </div>
      </details>
    </>
  );
}

/** Returns the limits in a form with LimitFields, by their index in `initial`. An untouched field keeps its value. */
export function readLimits(fields: FormData, initial: readonly Written[]) {
  const limits = new Map<number, Written>();

  for (const id of fields.getAll("limit").map(Number)) {
    const limit: Written = { algorithm: fields.get(`${id}.algorithm`) };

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

/** Returns "capacity 10 → 50" for each option that differs. */
export function changedOptions(before: Written | undefined, after: Written) {
  return ["algorithm", ...optionsOf(after.algorithm).map(([option]) => option)]
    .filter((option) => before?.[option] !== after[option])
    .map(
      (option) =>
        `${option} ${before ? `${before[option] ?? "none"} → ` : ""}${after[option] ?? "none"}`,
    );
}

/** Returns a line for each limit that differs. */
export function describeDifference(before: readonly Written[], after: Map<number, Written>) {
  return [...new Set([...before.keys(), ...after.keys()])].flatMap((id) => {
    const limit = after.get(id);
    const words = limit ? changedOptions(before[id], limit).join(", ") : "removed";
    return words ? `${titleOf(before[id], id)}: ${words}` : [];
  });
}
