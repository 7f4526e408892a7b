// Describes algorithms and limits in words. Each algorithm has its sentences, and this file formats their numbers.

import { formatPeriod } from "../options/duration.ts";
import type { Rate } from "../options/rate.ts";
import {
  type Algorithm,
  type AlgorithmTraits,
  type AlgorithmWords,
  type OptionRule,
  type OptionWords,
  readOptions,
} from "./algorithm.ts";
import { type AlgorithmName, DEFINITIONS, type Limit, WORDS } from "./algorithms.ts";
import { validateLimit } from "./limits.ts";

export interface AlgorithmOption extends OptionRule {
  /** For editors, forms and tables. */
  readonly description: string;
  readonly example: OptionWords[1];
}

/** The options and traits of an algorithm. */
export interface AlgorithmDescription extends AlgorithmTraits {
  readonly options: Readonly<Record<string, AlgorithmOption>>;
}

const COMMON: Readonly<Record<string, OptionWords>> = {
  name: ["Name in decisions and headers", "hourly"],
  unit: ["Unit of the cost that it counts", "tokens"],
  soft: ["Flag, but allow", true],
};

/** All algorithms by name, for schemas and forms. */
export const ALGORITHMS = Object.fromEntries(
  Object.entries(DEFINITIONS).map(([name, definition]) => {
    const words: typeof COMMON = { ...COMMON, ...WORDS[name as AlgorithmName].options };
    const options = Object.entries(definition.options).map(([option, rule]) => {
      const [description, example] = words[option]!;
      return [option, { ...rule, description, example }];
    });
    return [name, { ...definition, options: Object.fromEntries(options) }];
  }),
) as Readonly<Record<Limit["algorithm"], AlgorithmDescription>>;

/** Describes a limit: "burst of 100, refilled at 10/s", "1,000 per month in Europe/Berlin", "5 in any 2s (soft)". */
export function describeLimit(limit: Limit): string {
  return validateLimit(limit).map(describeOne).join("; ");
}

function describeOne({ algorithm: name, ...written }: Limit): string {
  const algorithm: Algorithm = DEFINITIONS[name as AlgorithmName];
  const values = readOptions(name, algorithm.options, written);
  const formatted = Object.entries(algorithm.options).map(([option, { kind }]) => {
    return [option, formatValue(kind, values[option])];
  });
  const compiled = algorithm.compile(values, written);
  const words: AlgorithmWords = WORDS[name as AlgorithmName];
  const remarks = [written.unit, compiled.soft && "soft"].filter(Boolean).join(", ");
  return words.describe(Object.fromEntries(formatted), compiled) + (remarks && ` (${remarks})`);
}

function formatValue(kind: OptionRule["kind"], value: unknown): string {
  if (kind === "rate") return formatRate(value as Rate);
  if (kind === "duration") return formatPeriod(value as number);
  return kind === "integer" ? formatNumber(value as number) : String(value);
}

const UNITS_US = [
  ["s", 1_000_000],
  ["m", 60_000_000],
  ["h", 3_600_000_000],
  ["d", 86_400_000_000],
] as const;

/** Formats a whole number with commas: "1,000". */
export function formatNumber(number: number): string {
  // Not toLocaleString(), whose first call takes 40 ms.
  return String(number).replace(/\B(?=(\d{3})+$)/g, ",");
}

/** Formats a rate, if possible per second, minute, hour or day: "10/s". */
function formatRate({ units, periodUs }: Rate): string {
  for (const [unit, microseconds] of UNITS_US) {
    const count = (units * microseconds) / periodUs;
    if (count >= 1 && Number.isInteger(count)) return `${formatNumber(count)}/${unit}`;
  }
  return `${formatNumber(units)}/${formatPeriod(periodUs)}`;
}
