// Reads the limits that a user has entered into LimitFields, and describes the edits. The service validates the values.
//
// Each limit of a form has an id: its index in the initial limits, or a higher number if the user has added it. The
// fields named "limit" list the ids, and the field of an option is named like "0.capacity".

import type { Limit } from "tidegate";
import { ALGORITHMS } from "tidegate/internal/options";
import { readWholeNumber } from "tidegate-schema/number-text";

/** A limit with its options by name, as in the configuration file. */
// biome-ignore lint/suspicious/noExplicitAny: the form reads the options of any algorithm by name.
export type LimitValues = Record<string, any>;

export type LimitOption = ReturnType<typeof listOptions>[number];

/** Digits with optional separators, such as 10,000 or 10_000. */
const INTEGER = /^\d+([,_]\d{3})*$/;

export const fieldName = (id: number, option: string) => `${id}.${option}`;

export function listOptions(algorithm: Limit["algorithm"]) {
  const rules = Object.entries(ALGORITHMS[algorithm]?.options ?? {});
  return rules.map(([name, rule]) => ({ ...rule, name }));
}

/** Returns the limits of a form by their id. */
export function readLimits(fields: FormData, initial: readonly LimitValues[]) {
  const limits = new Map<number, LimitValues>();

  for (const id of fields.getAll("limit").map(Number)) {
    const limit: LimitValues = { algorithm: fields.get(fieldName(id, "algorithm")) };
    for (const option of listOptions(limit.algorithm)) {
      const text = String(fields.get(fieldName(id, option.name)) ?? "").trim();
      limit[option.name] = parseOption(option, text, initial[id]?.[option.name]);
    }
    limits.set(id, limit);
  }

  return limits;
}

/** An untouched field keeps its initial value, with its type. Returns undefined for a field that was emptied. */
function parseOption({ kind }: LimitOption, text: string, initialValue: unknown) {
  const initialText = initialValue === false ? "" : String(initialValue ?? "");
  if (text === initialText) return initialValue;
  if (text === "") return undefined;

  if (kind === "flag") return true;
  if (!kind.startsWith("integer")) return text;
  return INTEGER.test(text) ? Number(text.replace(/\D/g, "")) : (readWholeNumber(text) ?? text);
}

/** Returns a line for each limit that was added, edited or removed. */
export function describeLimitEdits(fields: FormData, initial: readonly LimitValues[]) {
  const current = readLimits(fields, initial);
  const lines: string[] = [];

  for (const id of new Set([...initial.keys(), ...current.keys()])) {
    const limit = current.get(id);
    const edits = limit ? describeChangedOptions(initial[id], limit) : ["removed"];
    if (edits.length > 0) lines.push(`${limitTitle(initial[id], id)}: ${edits.join(", ")}`);
  }

  return lines;
}

/** Returns a phrase such as "capacity 10 → 50" for each option that differs. A new limit has no `before`. */
export function describeChangedOptions(before: LimitValues | undefined, after: LimitValues) {
  const names = ["algorithm", ...listOptions(after.algorithm).map(({ name }) => name)];

  return names
    .filter((name) => before?.[name] !== after[name])
    .map((name) => {
      const newValue = after[name] ?? "none";
      return before ? `${name} ${before[name] ?? "none"} → ${newValue}` : `${name} ${newValue}`;
    });
}

export function limitTitle(initial: LimitValues | undefined, id: number) {
  if (initial === undefined) return "New limit";
  // A limit without a name has an id such as "/1d" in its place.
  const hasName = initial.name && !initial.name.startsWith("/");
  return hasName ? `Limit “${initial.name}”` : `Limit ${id + 1}`;
}
