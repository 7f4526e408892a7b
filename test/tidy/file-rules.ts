// Rules for the text of a file, in any language. Each function returns the problems as sentences.

const MAX_LINES = 400;
const MAX_COLUMNS = 120;

export function lengthProblems(text: string): string[] {
  const lines = text.trimEnd().split("\n");
  const long = lines.flatMap((line, index) =>
    line.length > MAX_COLUMNS
      ? [`line ${index + 1} has ${line.length} of ${MAX_COLUMNS} columns`]
      : [],
  );
  return lines.length > MAX_LINES ? [`${lines.length} of ${MAX_LINES} lines`, ...long] : long;
}

/**
 * Unfinished work belongs in an issue, not in a comment. A machine's path works nowhere else. A skipped test tests
 * nothing.
 */
export function wordProblems(text: string): string[] {
  return findPatterns(text, [
    [/\b(TO[D]O|FIX[M]E|XX[X])\b/, "unfinished work"],
    [/(?<![\w.~:)-])\/(work|home|root|Users)\/[\w.-]+/, "a path of one machine"],
    [/\b(test|it|describe|suite)\.(skip|todo|only)\b/, "a test that does not run"],
  ]);
}

/** For sources outside the folders of the algorithms, which must not depend on an algorithm's format. */
export function algorithmProblems(text: string): string[] {
  return findPatterns(text, [
    [/"(unitsMax|(period|whole|part)Us)" in /, "a test for a field in place of isBucket()"],
    [/\brule\.(startsWith|split|replace|match)\(|\.(exec|test)\((\w+\.)?rule\)/, "a parsed rule"],
    [/% \w+\.windowUs/, "an alignment in place of windowStart()"],
    [
      /numbers\[\w+\.at( \+ \d)?\]|\{ numbers, at(, now)? \}(: State| = state).*(\n .*)*?numbers\[at( \+ \d)?\]/,
      "a state's layout",
    ],
  ]);
}

function findPatterns(text: string, patterns: readonly (readonly [RegExp, string])[]): string[] {
  return patterns.flatMap(([pattern, what]) => {
    const found = pattern.exec(text);
    if (found === null) return [];
    const line = text.slice(0, found.index).split("\n").length;
    return [`line ${line} holds ${what}: ${found[0]}`];
  });
}
