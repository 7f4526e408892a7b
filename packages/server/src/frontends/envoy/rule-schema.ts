// Trees of descriptor rules: the parts that tidegate.yaml and the files of envoyproxy/ratelimit have in common.

import { optionError } from "tidegate/internal/options";
import {
  checked,
  convert,
  described,
  list,
  optional,
  type ReportProblem,
  type Schema,
  text,
} from "tidegate-schema";

export const RULE_EXAMPLE = "{ key: user }";

/** The settings with which a rule matches one entry of a descriptor. */
export const matchEntries = {
  key: described(text("a name such as user", /./), "the key of the entry"),
  value: optional(text(), {
    description: "a value, or a pattern with `*` for any run of characters",
    otherwise: "every value",
  }),
};

interface Match {
  readonly key: string;
  readonly value?: string;
}

/** A boolean that accepts the words of YAML 1.1 too, such as yes and off. */
export const looseFlag = checked(
  (field, value) => {
    const word = typeof value === "object" ? "" : String(value);
    if (/^(true|yes|y|on)$/i.test(word)) return true;
    if (/^(false|no|n|off)$/i.test(word)) return false;
    throw optionError(field, "true or false", value);
  },
  { type: ["boolean", "string"] },
);

/** Rules on the same level must have different ids. */
export function ruleIdOf({ key, value = "" }: Match): string {
  return JSON.stringify([key, value]);
}

/**
 * Reports each rule that has the key and value of an earlier one.
 * @param earlierIds the ids of rules that other files have on this level.
 */
export function reportRepeats(
  rules: readonly Match[],
  report: ReportProblem,
  earlierIds: Iterable<string> = [],
): void {
  const seen = new Set(earlierIds);
  for (const [index, id] of rules.map(ruleIdOf).entries()) {
    if (seen.has(id)) {
      report({
        path: [index],
        wrong: "has the same key and value as an earlier rule: merge the two",
      });
    }
    seen.add(id);
  }
}

/** A list of rules that differ in their key or value. */
export function ruleList<Rule extends Match>(rule: Schema<Rule>): Schema<readonly Rule[]> {
  return convert(list(rule, `a list such as [${RULE_EXAMPLE}]`), (rules, report) => {
    reportRepeats(rules, report);
    return rules.map(withoutEmptyValue);
  });
}

/** As in envoyproxy/ratelimit, an empty value counts as left out. */
function withoutEmptyValue<Rule extends Match>({ value, ...rest }: Rule): Rule {
  return (value ? { ...rest, value } : rest) as Rule;
}
