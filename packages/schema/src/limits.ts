// The schema of a list of limits. It follows from the library's table of algorithms.
// The library checks each option. `checked` and its variants in values.ts turn such a check into a schema.

import type { Limit } from "tidegate";
import {
  ALGORITHMS,
  type AlgorithmOption,
  MAX_LIMITS,
  validateLimit,
} from "tidegate/internal/options";
import { list, section, variant } from "./collections.ts";
import { described, optional } from "./entries.ts";
import { attempt, convert, type Schema } from "./parse.ts";
import { type Check, checked, checkedText, withUnit, word } from "./values.ts";

/** A valid limit, for messages. */
export const LIMIT_EXAMPLE = "{ algorithm: token-bucket, capacity: 100, refill: 10/s }";
const EXPECTED = `a list of 1 to ${MAX_LIMITS} limits such as [${LIMIT_EXAMPLE}]`;

/** Matches "10/s" and "10 per second". JSON Schema has no flag to ignore the case. */
const RATE_PATTERN = "\\d.*(/|[Pp][Ee][Rr])";

/** Wraps a check of the library, so that a valid value stays as it is written: "1m" does not become 60,000. */
export function asWritten<T>(read: Check<unknown>): Check<T> {
  return (field, value) => {
    read(field, value);
    return value as T;
  };
}

function buildOptionSchema({ kind, read, choices, min, max, example }: AlgorithmOption): Schema {
  const check = asWritten(read);
  const examples = [example];
  switch (kind) {
    case "integer":
      return checked(check, { type: "integer", minimum: min, maximum: max, examples });
    case "duration":
      return withUnit(check, { examples });
    case "rate":
      return checked(check, { type: "string", pattern: RATE_PATTERN, examples });
    case "text":
      return checkedText(check, { enum: choices, examples });
    case "flag":
      return checked(check, { type: "boolean" });
    case "integer-or-text":
      return checked(check, { type: ["integer", "string"], examples });
  }
}

function buildAlgorithmSection(name: string, options: Readonly<Record<string, AlgorithmOption>>) {
  const entries: Record<string, Schema> = { algorithm: word([name]) };
  for (const [key, option] of Object.entries(options)) {
    const { required, description } = option;
    const schema = buildOptionSchema(option);
    entries[key] = required ? described(schema, description) : optional(schema, { description });
  }
  return section(entries, LIMIT_EXAMPLE);
}

const sections = Object.entries(ALGORITHMS).map(([name, { options }]) => [
  name,
  buildAlgorithmSection(name, options),
]);

/** One limit as it is written. The result is a list, because the library turns a limit with a burst into two. */
export const limit: Schema<readonly Limit[]> = convert(
  variant("algorithm", Object.fromEntries(sections), LIMIT_EXAMPLE),
  (value, report) => attempt(() => validateLimit(value), report),
);

/** The limits of a policy or of an override. */
export const limits: Schema<readonly Limit[]> = convert(
  list(limit, EXPECTED, { min: 1, max: MAX_LIMITS }),
  (lists, report) => {
    const all = lists.flat();
    if (all.length <= MAX_LIMITS) return all;

    const got = `${all.length} of them, because a burst counts as two`;
    report({ path: [], expected: EXPECTED, got });
    return undefined;
  },
);
