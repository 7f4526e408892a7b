// The entry point "tidegate-schema": building blocks over valibot, and the schemas of limits and policies.

export {
  type Entries,
  either,
  list,
  named,
  oneOrMany,
  recursive,
  type Section,
  type SectionOf,
  section,
  variant,
} from "./collections.ts";
export { described, type Notes, notesOf, optional } from "./entries.ts";
export {
  type FileProblem,
  formatProblem,
  sortProblems,
  whyUnreadable,
} from "./file-problem.ts";
export { asWritten, LIMIT_EXAMPLE, limit } from "./limits.ts";
export {
  adviseOnThousands,
  GROUPED_DIGITS,
  IS_ROUNDED,
  isRoundedNumber,
  readGroupedNumber,
  readWholeNumber,
} from "./number-text.ts";
export {
  attempt,
  below,
  convert,
  createWrongPathTest,
  type OutputOf,
  type Path,
  parse,
  parsePart,
  type ReportProblem,
  refine,
  type Schema,
  type SchemaProblem,
  withRun,
} from "./parse.ts";
export {
  override,
  overrideEntries,
  policy,
  policyEntries,
  policyName,
  policyWith,
} from "./policies.ts";
export { checkPolicy } from "./policy-checks.ts";
export { adviseOnDate, readTimeText } from "./time-text.ts";
export {
  checked,
  checkedText,
  decimal,
  describeKind,
  duration,
  flag,
  type Keywords,
  secret,
  size,
  spellingOf,
  text,
  whole,
  withUnit,
  word,
} from "./values.ts";
