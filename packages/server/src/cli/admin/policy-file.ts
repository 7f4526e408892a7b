// The file of `tidegate policy set --file`: one policy, as it is written in tidegate.yaml.

import { resolve } from "node:path";
import type { PolicyOptions } from "tidegate";
import { show } from "tidegate/internal/options";
import {
  formatProblem,
  LIMIT_EXAMPLE,
  optional,
  parse,
  policyEntries,
  section,
  sortProblems,
  whyUnreadable,
} from "tidegate-schema";
import { YamlFile } from "tidegate-schema/yaml";
import { readFileUpTo } from "../../config/read-file.ts";
import type { Context } from "../context.ts";

export const MAX_POLICY_BYTES = 2 ** 20;
const YAML_OPTIONS = { requiredContent: "`limits`", maxValues: 500_000 };

/** The option --limit may supply the limits. The service checks the policy as a whole. */
const draft = section(
  { ...policyEntries, limits: optional(policyEntries.limits) },
  `{ limits: [${LIMIT_EXAMPLE}] }`,
);

/** @throws with a line for each problem. */
export function readPolicyFile(name: string, context: Context): Partial<PolicyOptions> {
  const file = new YamlFile(name, readBytes(name, context), YAML_OPTIONS);
  const { value, problems = [] } = file.data === undefined ? {} : parse(draft, file.data);

  const located = [...file.problems, ...problems.map((problem) => file.locate(problem))];
  if (located.length > 0) throw new Error(sortProblems(located).map(formatProblem).join("\n"));
  return value as Partial<PolicyOptions>;
}

function readBytes(name: string, { directory }: Context): Buffer {
  try {
    return readFileUpTo(MAX_POLICY_BYTES, resolve(directory, name));
  } catch (error) {
    throw new Error(`the file ${show(name)} cannot be read: ${whyUnreadable(error)}`);
  }
}
