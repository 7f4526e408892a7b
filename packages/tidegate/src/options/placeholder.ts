// Finds a variable that no program has expanded, such as "${REDIS_PASSWORD}". Used as a credential, that text would be
// a secret that anybody can guess.

import { type FieldName, invalid, pathOf } from "./problem.ts";

/** A whole word: ${a.b}, ${NAME:-default}, ${{ secrets.name }}, $(cat file), $TWO_WORDS or {{ name }}. */
const WHOLE_WORD = /(^|[ ,])(\$(\{.+\}|\(.+\)|[A-Z\d]+_[A-Z\d_]{3,})|\{\{.+\}\})(,|$)/;
/** Inside a word, only a name in capitals counts, because a random secret may contain "${x}". */
const INSIDE_WORD = /\$[{(][A-Z][A-Z\d_]{2,}(:[-?].*)?[})]/;

/** Messages never show the value: it may have a real secret as its default. */
export const HAS_PLACEHOLDER = `has a placeholder such as \${NAME}, which Tidegate does not expand`;

/** The clients in Go and Python have the same rule. */
export function hasPlaceholder(value: unknown): boolean {
  return typeof value === "string" && (WHOLE_WORD.test(value.trim()) || INSIDE_WORD.test(value));
}

/** @throws TidegateError INVALID_OPTION if the credential has a placeholder. */
export function rejectPlaceholder(
  field: FieldName,
  credential: unknown,
  remedy = "pass the secret itself, such as process.env.NAME",
): void {
  if (hasPlaceholder(credential)) {
    throw invalid({ path: pathOf(field), wrong: HAS_PLACEHOLDER, remedy });
  }
}
