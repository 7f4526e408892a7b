// The tables of docs/configuration.md, from the declarations of the settings and from the table of algorithms.

import { ALGORITHMS, type AlgorithmOption, joinWords } from "tidegate/internal/options";
import { type Entries, notesOf, overrideEntries, type Schema } from "tidegate-schema";
import { getDefault } from "valibot";
import { entriesOf } from "../../packages/server/src/config/settings.ts";
import { configurationSchema, SETTINGS } from "../../packages/server/src/configuration.ts";
import { filePolicyEntries } from "../../packages/server/src/node/policy-settings.ts";

/** The cells of a row, as Markdown. */
type Row = readonly string[];

/** Returns the tables by the name in their markers. */
export function configurationTables(): Record<string, string> {
  return {
    keys: table(["key", "default", "meaning"], rowsOf(configurationSchema.entries)),
    policy: table(["key of a policy", "default", "meaning"], rowsOf(filePolicyEntries)),
    limit: table(["key of a limit", "algorithm", "required", "meaning"], limitRows()),
    override: table(["key of an override", "default", "meaning"], rowsOf(overrideEntries)),
    gossip: table(["key", "default", "meaning"], gossipRows()),
    variables: table(["variable", "key"], variableRows()),
  };
}

const code = (text: unknown) => `\`${text}\``;

function table(head: Row, rows: readonly Row[]): string {
  const line = (cells: Row) => `| ${cells.join(" | ")} |\n`;
  return `${line(head)}|${"---|".repeat(head.length)}\n${rows.map(line).join("")}`;
}

/** An entry with a description is one row. A section without one has the rows of its entries. */
function rowsOf(entries: Entries, prefix = ""): Row[] {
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
  const isScalar = value !== undefined && typeof value !== "object";
  return notesOf(schema).otherwise ?? (isScalar ? code(value) : "none");
}

function meaningOf({ kind, description, choices, min, max, example }: AlgorithmOption): string {
  const range = `${min?.toLocaleString("en")} to ${max?.toLocaleString("en")}`;
  if (choices !== undefined) return `${description}: ${joinWords(choices.map(code))}`;
  if (kind === "integer") return `${description}: ${range}`;
  if (kind === "flag") return description;
  const link = kind === "duration" || kind === "rate" ? `: a [${kind}](#durations-and-rates)` : "";
  return `${description}${link}, such as ${code(example)}`;
}

interface LimitOption {
  readonly key: string;
  readonly meaning: string;
  readonly isRequired: boolean;
  readonly algorithms: string[];
}

/** Lists the options of all algorithms. Algorithms share an entry if its key means the same to them. */
function listLimitOptions(): LimitOption[] {
  const byKeyAndMeaning = new Map<string, LimitOption>();

  for (const [algorithm, { options }] of Object.entries(ALGORITHMS)) {
    for (const [key, option] of Object.entries<AlgorithmOption>(options)) {
      const meaning = meaningOf(option);
      const id = `${key} ${meaning}`;
      const isRequired = Boolean(option.required);
      const entry = byKeyAndMeaning.get(id) ?? { key, meaning, isRequired, algorithms: [] };
      entry.algorithms.push(algorithm);
      byKeyAndMeaning.set(id, entry);
    }
  }
  return [...byKeyAndMeaning.values()];
}

function limitRows(): Row[] {
  const requiredFirst = listLimitOptions().toSorted(
    (a, b) => Number(b.isRequired) - Number(a.isRequired),
  );

  return requiredFirst.map(({ key, algorithms, isRequired, meaning }) => {
    const isCommon = algorithms.length === Object.keys(ALGORITHMS).length;
    const algorithmCell = isCommon ? "all" : algorithms.map(code).join(", ");
    return [code(key), algorithmCell, isRequired ? "yes" : "no", meaning];
  });
}

function gossipRows(): Row[] {
  const { peers, gossip } = configurationSchema.entries;
  return [...rowsOf(entriesOf(peers), "peers."), ...rowsOf(entriesOf(gossip), "gossip.")];
}

function variableRows(): Row[] {
  return SETTINGS.map(({ name, variable, schema }) => {
    const isList = notesOf(schema).type === "array";
    return [code(variable), code(name) + (isList ? ", separated by commas" : "")];
  });
}
