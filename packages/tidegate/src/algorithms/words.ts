// Describes algorithms and limits for people: in summaries, schemas and forms. Each algorithm brings its own sentences,
// in its definition.ts. This file formats the numbers in them, and joins them into the table ALGORITHMS.

import { formatPeriod } from "../options/duration.ts";
import type { Rate } from "../options/rate.ts";
import {
  type AlgorithmTraits,
  type AlgorithmWords,
  type OptionRule,
  type OptionRules,
  type OptionWords,
  readOptions,
} from "./algorithm.ts";
import { type AlgorithmName, DEFINITIONS, definitionOf, type Limit, WORDS } from "./algorithms.ts";
import { validateLimit } from "./limits.ts";

// One limit, as a sentence.

/** Describes a limit: "burst of 100, refilled at 10/s", "1,000 per month in Europe/Berlin", "5 in any 2s (soft)". */
export function describeLimit(limit: Limit): string {
  // validateLimit() splits a burst into its two token buckets.
  return validateLimit(limit).map(describeSingleLimit).join("; ");
}

/** @param limit any limit but a burst. */
function describeSingleLimit(limit: Limit): string {
  const { algorithm, ...options } = limit;
  const name = algorithm as AlgorithmName;
  const definition = definitionOf(name);
  const values = readOptions(name, definition.options, options);
  const compiled = definition.compile(values, options);

  const words: AlgorithmWords = WORDS[name];
  const sentence = words.describe(formatOptions(definition.options, values), compiled);
  return withRemarks(sentence, { unit: options.unit, soft: compiled.soft });
}

interface Remarks {
  readonly unit: string | undefined;
  readonly soft: boolean;
}

/** Adds the unit and "soft" in parentheses, if they are set. */
function withRemarks(sentence: string, { unit, soft }: Remarks): string {
  const remarks: string[] = [];
  if (unit) remarks.push(unit);
  if (soft) remarks.push("soft");
  return remarks.length === 0 ? sentence : `${sentence} (${remarks.join(", ")})`;
}

/** Turns checked values into text: `{ limit: 1000, window: 60_000_000 }` into `{ limit: "1,000", window: "1m" }`. */
function formatOptions(
  rules: OptionRules,
  values: Readonly<Record<string, unknown>>,
): Record<string, string> {
  const formatted: Record<string, string> = {};
  for (const [option, { kind }] of Object.entries(rules)) {
    formatted[option] = formatValue(kind, values[option]);
  }
  return formatted;
}

/** The kind of an option determines the type of its checked value. */
function formatValue(kind: OptionRule["kind"], value: unknown): string {
  switch (kind) {
    case "rate":
      return formatRate(value as Rate);
    case "duration":
      return formatPeriod(value as number);
    case "integer":
      return formatNumber(value as number);
    default:
      return String(value);
  }
}

/** Formats a whole number with commas: "1,000". */
export function formatNumber(number: number): string {
  // Not toLocaleString(), whose first call takes 40 ms.
  return String(number).replace(/\B(?=(\d{3})+$)/g, ",");
}

const TIME_UNITS_US = [
  ["s", 1_000_000],
  ["m", 60_000_000],
  ["h", 3_600_000_000],
  ["d", 86_400_000_000],
] as const;

/** Formats a rate, per the shortest of these times in which it is a whole number: "10/s", or else "7/11s". */
function formatRate({ units, periodUs }: Rate): string {
  for (const [timeUnit, timeUnitUs] of TIME_UNITS_US) {
    const count = (units * timeUnitUs) / periodUs;
    if (count >= 1 && Number.isInteger(count)) return `${formatNumber(count)}/${timeUnit}`;
  }
  return `${formatNumber(units)}/${formatPeriod(periodUs)}`;
}

// All algorithms, as a table.

export interface AlgorithmOption extends OptionRule {
  /** For editors, forms and tables. */
  readonly description: string;
  readonly example: string | number | boolean;
}

/** The options and traits of an algorithm. */
export interface AlgorithmDescription extends AlgorithmTraits {
  readonly options: Readonly<Record<string, AlgorithmOption>>;
}

/** The words of the options that several algorithms have. */
const COMMON_WORDS: Readonly<Record<string, OptionWords>> = {
  name: ["Name in decisions and headers", "hourly"],
  unit: ["Unit of the cost that it counts", "tokens"],
  soft: ["Whether to flag a request over the limit, but allow it", true],
};

/** All algorithms by name, with a description and an example for each option. Schemas and forms are made from it. */
export const ALGORITHMS = Object.fromEntries(
  Object.keys(DEFINITIONS).map((name) => [name, describeAlgorithm(name as Limit["algorithm"])]),
) as Readonly<Record<Limit["algorithm"], AlgorithmDescription>>;

function describeAlgorithm(name: Limit["algorithm"]): AlgorithmDescription {
  const definition = DEFINITIONS[name];
  const rules: OptionRules = definition.options;
  const words: Record<string, OptionWords> = { ...COMMON_WORDS, ...WORDS[name].options };

  const options: Record<string, AlgorithmOption> = {};
  for (const [option, rule] of Object.entries(rules)) {
    const [description, example] = words[option]!;
    options[option] = { ...rule, description, example };
  }
  return { ...definition, options };
}
