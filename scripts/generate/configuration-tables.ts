// The tables of docs/configuration.md, from the declarations of the settings and from the table of algorithms.

import { ALGORITHMS, type AlgorithmOption, joinWords } from "tidegate/internal/options";
import { type Entries, notesOf, overrideEntries, type Schema } from "tidegate-schema";
import { getDefault } from "valibot";
import { entriesOf } from "../../packages/server/src/config/settings.ts";
import { configurationSchema, SETTINGS } from "../../packages/server/src/configuration.ts";
import { filePolicyEntries } from "../../packages/server/src/node/policy-settings.ts";

const code = (text: unknown) => `\`${text}\``;

function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) => `| ${cells.join(" | ")} |\n`;
  return `${line(head)}|${"---|".repeat(head.length)}\n${rows.map(line).join("")}`;
}

/** An entry with a description is one row. A section without one has the rows of its entries. */
function rowsOf(entries: Entries, prefix = ""): string[][] {
  return Object.entries(entries).flatMap(([key, schema]) => {
    const { description } = notesOf(schema);
    if (description !== undefined) return [[code(prefix + key), defaultOf(schema), description]];
    const rows = rowsOf(entriesOf(schema), `${prefix}${key}.`);
    if (rows.length === 0) throw new Error(`the setting ${prefix}${key} needs a description`);
    return rows;
  });
}

function defaultOf(schema: Schema): string {
  if (schema.type !== "exact_optional") return "required";
  const value: unknown = getDefault(schema);
  const isSingle = value !== undefined && typeof value !== "object";
  return notesOf(schema).otherwise ?? (isSingle ? code(value) : "none");
}

function meaningOf({ kind, description, choices, min, max, example }: AlgorithmOption): string {
  const range = `${min?.toLocaleString("en")} to ${max?.toLocaleString("en")}`;
  if (choices !== undefined) return `${description}: ${joinWords(choices.map(code))}`;
  if (kind === "integer") return `${description}: ${range}`;
  if (kind === "flag") return description;
  const link = kind === "duration" || kind === "rate" ? `: a [${kind}](#durations-and-rates)` : "";
  return `${description}${link}, such as ${code(example)}`;
}

/** Algorithms that have the same option share its row. */
function limitRows(): string[][] {
  const all = Object.entries(ALGORITHMS).flatMap(([algorithm, { options }]) =>
    Object.entries<AlgorithmOption>(options).map(([key, option]) => ({ algorithm, key, option })),
  );
  const groups = Map.groupBy(all, ({ key, option }) => `${key} ${meaningOf(option)}`);
  const rows = Array.from(groups.values(), (same) => {
    const { key, option } = same[0]!;
    const isCommon = same.length === Object.keys(ALGORITHMS).length;
    const algorithms = isCommon ? "all" : same.map(({ algorithm }) => code(algorithm)).join(", ");
    return [code(key), algorithms, option.required ? "yes" : "no", meaningOf(option)];
  });
  return rows.toSorted((a, b) => b[2]!.localeCompare(a[2]!));
}

/** Returns the tables by the name in their markers. */
export function configurationTables(): Record<string, string> {
  const { entries } = configurationSchema;
  const ofGossip = (["peers", "gossip"] as const).flatMap((key) =>
    rowsOf(entriesOf(entries[key]), `${key}.`),
  );
  const variables = SETTINGS.map(({ name, variable, schema }) => {
    const isList = notesOf(schema).type === "array";
    return [code(variable), code(name) + (isList ? ", separated by commas" : "")];
  });
  return {
    keys: table(["key", "default", "meaning"], rowsOf(entries)),
    policy: table(["key of a policy", "default", "meaning"], rowsOf(filePolicyEntries)),
    limit: table(["key of a limit", "algorithm", "required", "meaning"], limitRows()),
    override: table(["key of an override", "default", "meaning"], rowsOf(overrideEntries)),
    gossip: table(["key", "default", "meaning"], ofGossip),
    variables: table(["variable", "key"], variables),
  };
}
