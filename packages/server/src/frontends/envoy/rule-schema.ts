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

/** The entries that match an entry of a descriptor. */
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

/** Accepts the words of YAML 1.1 too, such as yes and off. */
export const looseFlag = checked(
  (field, value) => {
    const word = typeof value === "object" ? "" : String(value);
    if (/^(true|yes|y|on|false|no|n|off)$/i.test(word)) return /^(t|y|on)/i.test(word);
    throw optionError(field, "true or false", value);
  },
  { type: ["boolean", "string"] },
);

export function idOf({ key, value = "" }: Match): string {
  return JSON.stringify([key, value]);
}

/** Reports each rule whose key and value are in `seen`, and adds those of the others. */
export function reportRepeats(
  rules: readonly Match[],
  report: ReportProblem,
  seen = new Set<string>(),
) {
  for (const [index, id] of rules.map(idOf).entries()) {
    if (seen.has(id))
      report({
        path: [index],
        wrong: "has the same key and value as an earlier rule: merge the two",
      });
    seen.add(id);
  }
}

/** A list of rules that differ in their key or value. An empty value counts as left out. */
export function ruleList<Rule extends Match>(rule: Schema<Rule>): Schema<readonly Rule[]> {
  const rules = list(rule, `a list such as [${RULE_EXAMPLE}]`);
  return convert(rules, (all, report) => {
    reportRepeats(all, report);
    return all.map(({ value, ...rest }) => (value ? { ...rest, value } : rest) as Rule);
  });
}
