// The schema of a configuration file of envoyproxy/ratelimit: a domain with a tree of rules, each with an optional
// limit.

import { show, validateNumber, validateWord } from "tidegate/internal/options";
import {
  attempt,
  checked,
  checkedText,
  list,
  named,
  type OutputOf,
  optional,
  parse,
  parsePart,
  type ReportProblem,
  recursive,
  refine,
  type Schema,
  type SchemaProblem,
  type SectionOf,
  section,
  spellingOf,
  text,
  whole,
  withRun,
} from "tidegate-schema";
import { looseFlag, RULE_EXAMPLE, ruleList } from "../rule-schema.ts";
import { MAX_UINT32, UNITS } from "../units.ts";

// UNITS is sorted from the longest to the shortest. Error messages list the shortest first.
const UNIT_NAMES = UNITS.map(({ name }) => name).reverse();
const [YEAR] = UNITS;
/** The longest window of a limit. */
export const CENTURY_SECONDS = 100 * YEAR.seconds;

const NOT_EMPTY = /[\s\S]/;

/** An empty unit counts as left out, and becomes null. */
const unit = checkedText((field, value) => {
  const word = typeof value === "string" ? value.toLowerCase() : value;
  if (word === "") return null;

  const name = validateWord(field, word, UNIT_NAMES);
  return UNITS.find((unit) => unit.name === name) ?? null;
});

/** Go's spellings of a whole number, once its underscores are gone. */
const GO_INTEGER = /^(?<sign>[+-])?(?:(?<octal>0[0-7]+)|\d+|0x[\da-f]+|0o[0-7]+|0b[01]+)$/i;

/** A whole number as the YAML parser of envoyproxy/ratelimit reads it: 10_00 is a thousand, and 010 is eight. */
function goInteger(min: number, max: number): Schema<number> {
  const schema = whole(min, max);
  return withRun(schema, (input, report) => {
    const spelling = spellingOf(input);
    const match = typeof spelling === "string" && GO_INTEGER.exec(spelling.replaceAll("_", ""));
    if (!match) return parsePart(schema, input, report);

    const digits = match[0].replace(/[+-]/, "");
    const magnitude = Number(match.groups?.octal ? `0o${digits}` : digits);
    const isNegative = match.groups?.sign === "-" && magnitude > 0;
    return parsePart(schema, isNegative ? -magnitude : magnitude, report);
  });
}

/** A string as envoyproxy/ratelimit reads it: with its spelling, even if it looks like a rounded number. */
function goText(expected?: string, pattern?: RegExp): Schema<string> {
  const schema = text(expected, pattern);
  return withRun(schema, (input, report) => parsePart(schema, spellingOf(input), report));
}

const replaced = section(
  { name: goText("the name of another limit", NOT_EMPTY) },
  "{ name: basic }",
);

const limitEntries = {
  unit: optional(unit),
  requests_per_unit: optional(goInteger(0, MAX_UINT32), { default: 0 }),
  unit_multiplier: optional(goInteger(1, CENTURY_SECONDS), { default: 1 }),
  unlimited: optional(looseFlag, { default: false }),
  name: optional(goText(), { default: "" }),
  replaces: optional(list(replaced, "a list such as [{ name: basic }]"), { default: [] }),
};

type LimitFields = SectionOf<typeof limitEntries>;

const limitSection = section(limitEntries, "{ unit: minute, requests_per_unit: 10 }");

/** With `unlimited`, envoyproxy/ratelimit ignores an unknown unit. */
const limitFields: Schema<LimitFields> = withRun(limitSection, (input, report) => {
  const { value, problems } = parse(limitSection, input);
  for (const problem of problems) {
    if (!value?.unlimited || problem.path[0] !== "unit") report(problem);
  }
  return value;
});

const rateLimit = refine(limitFields, (limit, report) => {
  requireUnitOrUnlimited(limit, report);
  rejectLongWindow(limit, report);
  rejectReplacingItself(limit, report);
});

function requireUnitOrUnlimited({ unit, unlimited }: LimitFields, report: ReportProblem): void {
  const hasExactlyOne = Boolean(unit) !== unlimited;
  if (hasExactlyOne) return;
  report({ path: [], wrong: "must have either a unit, such as unit: minute, or unlimited: true" });
}

function rejectLongWindow(
  { unit, unit_multiplier: multiplier }: LimitFields,
  report: ReportProblem,
): void {
  const max = Math.floor(CENTURY_SECONDS / (unit?.seconds ?? 1));
  // attempt() reports the error of the validator instead of throwing it.
  attempt(
    () => validateNumber("unit_multiplier", multiplier, { min: 1, max, whole: true }),
    report,
  );
}

function rejectReplacingItself({ name, replaces }: LimitFields, report: ReportProblem): void {
  const index = replaces.findIndex((other) => other.name === name);
  if (index === -1) return;
  report({
    path: ["replaces", index, "name"],
    expected: "the name of another limit",
    got: show(name),
  });
}

/** The JSON Schema that allows every value. */
const ANY_JSON = {};

/** Accepts any value. The YAML reader wraps numbers to keep their spelling, and parsing each element unwraps them. */
const plainData: Schema<unknown> = checked((_, value) => {
  if (typeof value !== "object" || value === null) return value;

  const unwrap = (element: unknown) => parse(plainData, element).value ?? null;
  if (Array.isArray(value)) return value.map(unwrap);
  return Object.fromEntries(Object.entries(value).map(([key, element]) => [key, unwrap(element)]));
}, ANY_JSON);

const ruleEntries = {
  key: goText("a name such as user", NOT_EMPTY),
  value: optional(goText()),
  rate_limit: optional(rateLimit),
  shadow_mode: optional(looseFlag),
  share_threshold: optional(looseFlag),
  quota_mode: optional(looseFlag),
  detailed_metric: optional(looseFlag),
  value_to_metric: optional(looseFlag),
  metadata: optional(named(text(), plainData, "{ name: basic }")),
};

export type RatelimitRule = SectionOf<typeof ruleEntries> & {
  readonly descriptors: readonly RatelimitRule[];
};

const descriptors = optional(
  recursive(() => rules),
  { default: [] },
);

const rules: Schema<readonly RatelimitRule[]> = ruleList(
  refine(section({ ...ruleEntries, descriptors }, RULE_EXAMPLE), (rule, report) => {
    const { key, value = "" } = rule;
    if (rule.share_threshold && !`${key}${value}`.includes("*")) {
      report({ path: ["share_threshold"], wrong: 'needs a value with "*"', got: show(value) });
    }
  }),
);

export const ratelimitFile = section(
  { domain: goText("the domain of Envoy's rate limit filter", NOT_EMPTY), descriptors },
  "{ domain: edge, descriptors: [] }",
);

export type RatelimitFile = OutputOf<typeof ratelimitFile>;

const ALL_KEYS = Object.keys({ ...ratelimitFile.entries, ...ruleEntries, ...limitEntries });

/** envoyproxy/ratelimit accepts each of its keys on every level, and ignores it where it does not belong. */
export function isMisplacedKey({ unknown, path }: SchemaProblem): boolean {
  return unknown !== undefined && ALL_KEYS.includes(String(path.at(-1)));
}
