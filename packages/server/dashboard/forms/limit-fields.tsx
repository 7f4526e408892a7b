// The form fields for a list of limits. Each limit has an id: its index in the initial limits, or a higher number if
// the user has added it. limit-values.ts reads the fields.

import { useRef, useState } from "preact/hooks";
import { ALGORITHMS, MAX_LIMITS } from "tidegate/internal/options";
import { withValue } from "../components/form-events.ts";
import { TextField } from "../components/text-field.tsx";
import {
  fieldName,
  type LimitOption,
  type LimitValues,
  limitTitle,
  listOptions,
} from "./limit-values.ts";

const NEW_LIMIT: LimitValues = { algorithm: "fixed-window" };

export function LimitFields({ initial }: { initial: readonly LimitValues[] }) {
  const [ids, setIds] = useState([...initial.keys()]);
  const addButton = useRef<HTMLButtonElement>(null);
  const isFull = ids.length >= MAX_LIMITS;

  function addLimit() {
    if (isFull) return;

    // The id of a removed initial limit is not used again, or the new limit would show its values.
    const newId = Math.max(initial.length, ...ids) + 1;
    setIds([...ids, newId]);
  }

  function removeLimit(id: number) {
    setIds(ids.filter((other) => other !== id));
    // The button that has the focus is about to disappear.
    addButton.current?.focus();
  }

  function renderLimit(id: number) {
    return (
      <details class="limit" key={id} open>
        <summary>{limitTitle(initial[id], id)}</summary>
        <SingleLimitFields id={id} initial={initial[id]} />
        {ids.length > 1 && (
          <button type="button" onClick={() => removeLimit(id)}>
            Remove
          </button>
        )}
      </details>
    );
  }

  return (
    <>
      {ids.map(renderLimit)}
      <div>
        <button type="button" ref={addButton} aria-disabled={isFull} onClick={addLimit}>
          Add a limit
        </button>
      </div>
    </>
  );
}

interface SingleLimitFieldsProps {
  id: number;
  /** Undefined for a new limit. */
  initial: LimitValues | undefined;
  /** For the limit of one key. Its name says which limit it replaces, and the billing day is another setting. */
  isOfKey?: boolean;
}

/** The required options of a limit, and below them the algorithm and the other options. */
export function SingleLimitFields({ id, initial, isOfKey = false }: SingleLimitFieldsProps) {
  const values = initial ?? NEW_LIMIT;
  const [algorithm, setAlgorithm] = useState(values.algorithm);

  const options = listOptions(algorithm).map((option) =>
    isOfKey && !initial && option.name === "name" ? { ...option, required: true } : option,
  );
  const fixed = isOfKey ? ["startsOn", initial && "name"] : [];
  const renderOption = (option: LimitOption) =>
    fixed.includes(option.name) ? (
      <input type="hidden" name={fieldName(id, option.name)} value={values[option.name] ?? ""} />
    ) : (
      <OptionField key={option.name} id={id} option={option} values={values} />
    );

  return (
    <>
      <input type="hidden" name="limit" value={id} />
      <div class="fields">{options.filter(({ required }) => required).map(renderOption)}</div>
      <details open={initial === undefined}>
        <summary>More options</summary>
        <div class="fields">
          <label>
            Algorithm
            <select
              name={fieldName(id, "algorithm")}
              value={algorithm}
              onChange={withValue(setAlgorithm)}
            >
              {Object.keys(ALGORITHMS).map((name) => (
                <option>{name}</option>
              ))}
            </select>
          </label>
          {options.filter(({ required }) => !required).map(renderOption)}
        </div>
      </details>
    </>
  );
}

function OptionField({
  id,
  option,
  values,
}: {
  id: number;
  option: LimitOption;
  values: LimitValues;
}) {
  const { name, kind, required, description, example } = option;

  if (kind === "flag") {
    return (
      <label class="choice">
        <input type="checkbox" name={fieldName(id, name)} defaultChecked={values[name]} />
        {toLabel(name)}: {description.toLowerCase()}
      </label>
    );
  }

  return (
    <TextField
      label={toLabel(name)}
      name={fieldName(id, name)}
      defaultValue={values[name]}
      required={required}
      title={description}
      placeholder={required ? `e.g. ${example}` : "optional"}
    />
  );
}

/** Returns "Time zone" for "timeZone", and "TTL" for "ttl". */
function toLabel(optionName: string) {
  const isAbbreviation = !/[aeiou]/.test(optionName);
  if (isAbbreviation) return optionName.toUpperCase();

  const words = optionName.replace(/[A-Z]/g, " $&").toLowerCase();
  return words.charAt(0).toUpperCase() + words.slice(1);
}
